/**
 * The recipes of docs/operating/pipelines.md, each under its own program. They run on a Debian whose network leads nowhere. Its hosts web1
 * and web2 are sshds with their own /srv and temporary folders, and files.example.com is a web server with the built executable.
 */
import assert from 'node:assert/strict'
import { cpSync, existsSync, mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { after, test, type TestContext } from 'node:test'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { writeInstaller, writeSums } from '../../tools/packaging/installer.ts'
import { keptFolder } from '../../tools/packaging/kept-folder.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { ownArchitecture, runtimeFor } from '../../tools/packaging/runtime.ts'
import { recipeWith, stepsFor } from '../install/testing/pipeline-recipes.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { EmptyDebian, firstMachine, ON_DEBIAN } from '../install/testing/empty-debian.ts'
import { condaProgram } from '../install/testing/pods.ts'
import { ROOT, VERSION } from '../install/testing/versions.ts'
import { BareHosts } from '../testing/bare-hosts.ts'
import { until } from '../testing/cluster.ts'
import { needs, shell } from '../testing/shell.ts'

const PACKAGES = ['openssh-server', 'git', 'rsync', 'ansible-core', 'slurmctld', 'slurmd', 'cloud-init']
const HOSTS = ['web1', 'web2']
const DOWNLOAD_URL = 'https://files.example.com/polycast'
const GITLAB_CI_LOCAL = 'gitlab-ci-local@4.75.1'
const ACT = condaProgram('act')
const WITH_ACT = { skip: ACT === '' && 'NOT RUN: act is not installed, nor micromamba to fetch it' }

/** Makes the hosts, the web server, and a project in /work. The key is in no place where ssh would look by itself. */
const SET_UP = `
echo 127.0.0.1 localhost m files.example.com > /etc/hosts
useradd -m -p '*' deploy
mkdir -p /keys /run/sshd /work/build /www; install -d -o deploy /home/deploy/.ssh
ssh-keygen -q -t ed25519 -N '' -f /keys/deploy; cp /keys/deploy.pub /home/deploy/.ssh/authorized_keys
for k in 1 2; do
  echo 127.0.0.1$k web$k >> /etc/hosts
  echo "web$k,127.0.0.1$k $(cat /etc/ssh/ssh_host_ed25519_key.pub)" >> /keys/known_hosts
  install -d -o deploy /hosts/web$k/srv /hosts/web$k/tmp /hosts/web$k/var/tmp
  printf '#!/bin/sh\\nexec systemd-run -q -p Type=exec -p "BindPaths=%s" "$@"\\n' \\
    "/hosts/web$k/srv:/srv /hosts/web$k/tmp:/tmp /hosts/web$k/var/tmp:/var/tmp" > /usr/local/bin/on-web$k
  chmod +x /usr/local/bin/on-web$k
  on-web$k -p Type=notify /usr/sbin/sshd -D -o ListenAddress=web$k -o UsePAM=no -o PidFile=none
done
printf '#!/bin/sh\\necho "$*" > /srv/restarted\\n' > /work/build/restart; chmod +x /work/build/restart
cd /work; git init -q -b main; git add .; git -c user.name=T -c user.email=t@example.org commit -qm build
ln -s /mnt /www/polycast
openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=files.example.com -keyout /keys/www -out /keys/www.crt
cat /keys/www.crt >> /etc/ssl/certs/ca-certificates.crt
systemd-run -q --working-directory=/www openssl s_server -quiet -WWW -accept 443 -key /keys/www -cert /keys/www.crt
curl -fsS --retry 60 --retry-delay 1 --retry-connrefused ${DOWNLOAD_URL}/SHA256SUMS`

const INSTALL = 'sh /mnt/install.sh'
/** Lets root and deploy log in to the hosts without any flag. */
const TRUST = `cp /keys/known_hosts /etc/ssh/ssh_known_hosts
  install -D -m 600 /keys/deploy /root/.ssh/id_ed25519; install -o deploy -m 600 /keys/deploy /home/deploy/.ssh/id_ed25519`

const SLURM_CONF = `ClusterName=test
SlurmctldHost=m
SlurmUser=root
StateSaveLocation=/var/lib/slurm
SlurmdSpoolDir=/tmp/slurmd
ProctrackType=proctrack/linuxproc
SlurmdParameters=config_overrides
SlurmdPidFile=/run/slurmd-%n.pid
SlurmdLogFile=/var/log/slurm/%n.log
NodeName=web[1-2] NodeHostname=m Port=[7001-7002]
PartitionName=all Nodes=ALL Default=YES
`

/** cloud-init asks no metadata service, and leaves out the modules for disks, locales and the like, which this machine lacks. */
const CLOUD_CFG = `datasource_list: [NoCloud]
network: { config: disabled }
cloud_init_modules: [write-files]
cloud_config_modules: [runcmd]
cloud_final_modules: [scripts-user]
`

const built = new BuiltPackages()
after(() => built.remove())

/** Boots a machine, runs `script` on it, and writes `files` into it. Returns undefined if the test is skipped. */
async function boot(t: TestContext, script: string, files: Readonly<Record<string, string>>): Promise<EmptyDebian | undefined> {
  const executable = path.join(built.out, `polycast-${VERSION}-linux-${ownArchitecture()}`)
  if (!existsSync(executable)) {
    await built.executable(VERSION)
    cpSync(path.join(built.out, `polycast-${VERSION}`), executable)
    await writeInstaller(ROOT, VERSION, DOWNLOAD_URL, built.out)
    await writeSums(built.out)
  }
  const machine = await EmptyDebian.boot(t, built.out, PACKAGES)
  if (machine === undefined) return undefined
  for (const [file, text] of Object.entries(files)) await putFile(machine.at(file), text, 0o755)
  await machine.must(`${SET_UP}\n${script}`)
  return machine
}

function scratchOf(t: TestContext): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'polycast-pipelines-'))
  t.after(() => rmSync(folder, { recursive: true }))
  return folder
}

function hostsWith(machine: EmptyDebian, file: string): string[] {
  return HOSTS.filter((host) => existsSync(machine.at(`/hosts/${host}${file}`)))
}

test(
  'under act, the workflow makes a release, and a later step can read the outputs',
  { skip: ON_DEBIAN.skip || WITH_ACT.skip },
  async (t) => {
    const reader =
      '        id: send\n      - run: echo "${{ steps.send.outputs.done-hosts }} ${{ steps.send.outputs.exit-code }}" > /outputs\n'
    const machine = await boot(t, INSTALL, { '/work/.github/workflows/deploy.yml': recipeWith('runs-on') + reader })
    if (machine === undefined) return
    for (const name of ['action.yml', 'deploy/action']) cpSync(path.join(ROOT, name), machine.at(`/action/${name}`), { recursive: true })
    cpSync(ACT, machine.at('/usr/local/bin/act'))
    const log = await machine.must(`cd /work; export DEPLOY_KEY="$(cat /keys/deploy)" ACT_DISABLE_VERSION_CHECK=1
    act push --no-cache-server -P ubuntu-24.04=-self-hosted --local-repository OWNER/polycast@main=/action \\
      -s DEPLOY_KEY --var KNOWN_HOSTS="$(cat /keys/known_hosts)" 2>&1`)
    assert.deepEqual(hostsWith(machine, '/srv/restarted'), HOSTS, log)
    assert.equal(await machine.must('cat /outputs'), 'web1,web2 0\n')
  },
)

test('without a polycast on the PATH, the action builds one that can relay', needs('git'), async (t) => {
  const folder = scratchOf(t)
  const checkout = path.join(folder, 'the action')
  const names = (await runProgram('git', ['ls-files', '-z'], { cwd: ROOT })).split('\0').filter((name) => name !== '')
  for (const name of names) cpSync(path.join(ROOT, name), path.join(checkout, name))
  const PATH = process.env['PATH']!.split(':')
    .filter((one) => !existsSync(path.join(one, 'polycast')))
    .join(':')
  const env = { PATH, GITHUB_ACTION_PATH: checkout, GITHUB_PATH: path.join(folder, 'path'), RUNNER_TEMP: folder }
  const [program, ...args] = stepsFor({})[0]!.command
  await runProgram(program!, args, { cwd: folder, env })
  const hosts = new BareHosts(t)
  const command = path.join(readFileSync(env.GITHUB_PATH, 'utf8').trim(), 'polycast')
  await hosts.deliver(command, [hosts.add('web1', { tools: ['node', 'gzip', 'sha256sum'] })])
})

test('under gitlab-ci-local, the job installs Polycast and makes a release', ON_DEBIAN, async (t) => {
  const variables = 'DEPLOY_KEY: { type: file, values: { "*": $key } }\nKNOWN_HOSTS: { type: file, values: { "*": $known } }\n'
  const machine = await boot(t, '', { '/work/.gitlab-ci.yml': recipeWith('resource_group') })
  if (machine === undefined) return
  const installed = await keptFolder(path.join(ROOT, '.work', GITLAB_CI_LOCAL), (draft) =>
    runProgram('npm', ['install', '--prefix', draft, '--ignore-scripts', '--no-audit', '--no-fund', GITLAB_CI_LOCAL]),
  )
  const { binary } = await runtimeFor(ROOT, ownArchitecture())
  await runProgram('cp', ['-a', binary, path.join(installed, 'node_modules'), machine.at('/opt')])
  const quoted = (file: string): string => JSON.stringify(readFileSync(machine.at(file), 'utf8'))
  const filled = variables.replace('$key', quoted('/keys/deploy')).replace('$known', quoted('/keys/known_hosts'))
  await putFile(machine.at('/work/.gitlab-ci-local-variables.yml'), filled)
  const log = await machine.must('cd /work; /opt/node /opt/node_modules/.bin/gitlab-ci-local --force-shell-executor 2>&1')
  assert.deepEqual(hostsWith(machine, '/srv/app/current/restart'), HOSTS, log)
})

test("under Slurm, the job finds its data on each node's disk, and removes it", ON_DEBIAN, async (t) => {
  const machine = await boot(t, `${INSTALL}; ${TRUST}; chown -R deploy /work`, {
    '/etc/slurm/slurm.conf': SLURM_CONF,
    // The plugin for version 2 refuses a kernel that also has hierarchies of version 1. The other one stays idle with this configuration.
    '/etc/slurm/cgroup.conf': 'CgroupPlugin=cgroup/v1\n',
    '/work/job.sh': recipeWith('#SBATCH'),
    '/work/data/samples': 'samples',
    '/work/train': '#!/bin/sh\ncp "$1/samples" /srv/trained\n',
  })
  if (machine === undefined) return
  await machine.must('systemctl start munge slurmctld; for host in web1 web2; do on-$host /usr/sbin/slurmd -D -N $host; done')
  const { code, stderr } = await machine.run('cd /work; timeout 180 runuser -u deploy -- sbatch --wait --output=log job.sh')
  assert.equal(code, 0, stderr + (await machine.must('tail /var/log/slurm/*; cat /work/log || true')))
  assert.deepEqual(hostsWith(machine, '/srv/trained'), HOSTS)
  assert.deepEqual(hostsWith(machine, '/tmp/job-1'), [])
})

test("Ansible's inventory and playbook choose the hosts", ON_DEBIAN, async (t) => {
  const inventory = '[web]\nweb1\nsecond ansible_host=web2\n[db]\ndb1\n[all:vars]\nansible_user=deploy\n'
  const machine = await boot(t, `${INSTALL}; ${TRUST}`, { '/work/deploy.yml': recipeWith('run_once') })
  if (machine === undefined) return
  await putFile(machine.at('/work/inventory.ini'), inventory)
  const inProject = 'cd /work; export LC_ALL=C.UTF-8;'
  await machine.must(`${inProject} ansible-playbook -i inventory.ini deploy.yml --limit second`)
  assert.deepEqual(hostsWith(machine, '/srv/app/restart'), ['web2'])
  await machine.must(`${inProject} ansible-playbook -i inventory.ini deploy.yml`)
  assert.deepEqual(hostsWith(machine, '/srv/app/restart'), HOSTS)
  await machine.must(`${inProject} touch build/new; ${recipeWith('--ssh-group')}`)
  assert.deepEqual(hostsWith(machine, '/srv/app/new'), HOSTS)
})

test('under cloud-init, a new machine joins the cluster and gets the standing release', ON_DEBIAN, async (t) => {
  const machine = await boot(t, '', {
    '/etc/cloud/cloud.cfg.d/99-test.cfg': CLOUD_CFG,
    '/var/lib/cloud/seed/nocloud/meta-data': 'instance-id: m\nlocal-hostname: m\n',
  })
  if (machine === undefined) return
  const { agent } = await firstMachine(t, machine, '/var/lib/polycast/files')
  const project = scratchOf(t)
  await putFile(path.join(project, 'build/index.html'), 'hello')
  const atSeed = await shell(t, agent, `cd '${project}'\n${recipeWith('token create')}`)
  const userData = recipeWith('#cloud-config')
    .replace('pc1.…', /pc1\.\S+/.exec(atSeed)![0])
    .replace('10.0.0.1:7947', agent.swarm)
  await putFile(machine.at('/var/lib/cloud/seed/nocloud/user-data'), userData)
  await machine.must(`cloud-init schema --config-file /var/lib/cloud/seed/nocloud/user-data
    systemctl start cloud-init-local cloud-init cloud-config cloud-final || { cat /var/log/cloud-init-output.log; false; }
    systemctl is-enabled polycast`)
  await until('the release is there', () => existsSync(machine.at('/var/lib/polycast/files/app/current/index.html')))
})
