/** The packages that bring their own Node, as an operator uses them: install, deliver, upgrade during a transfer, remove. */
import assert from 'node:assert/strict'
import { existsSync, readdirSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { after, test, type TestContext } from 'node:test'
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { buildExecutable } from '../../tools/packaging/executable.ts'
import { filesBelow, putFile, readJson } from '../../tools/packaging/file-tree.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { imageBase } from '../../tools/packaging/image-base.ts'
import { BareHosts } from '../testing/bare-hosts.ts'
import { Cluster, MAIN, runCli, sha256, until, type Agent } from '../testing/cluster.ts'
import { EngineHost } from '../testing/engine-host.ts'
import { needs } from '../testing/shell.ts'
import { assertShows, blocksOf, SERVICE_LINE } from '../testing/manual-pages.ts'
import { BuiltPackages } from './testing/built-packages.ts'
import { ADDRESSES, EmptyDebian } from './testing/empty-debian.ts'
import { NODE_ROOT, PODMAN_RUN, Pods, render, WITH_HELM, type Manifest } from './testing/pods.ts'
import { ReleaseExample } from './testing/release-example.ts'
import { Sender, succeed } from './testing/sender.ts'
import { copyWith, NEXT_VERSION, ROOT, VERSION } from './testing/versions.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'NOT RUN: executables are built on Linux' }
const ON_DEBIAN = needs('mmdebstrap', 'dpkg-deb', 'ip', 'unshare', 'nsenter', 'curl')
const WITH_RPM = { skip: ON_DEBIAN.skip || needs('rpmbuild').skip }

const built = new BuiltPackages()
after(() => built.remove())

test('the executable loads every module and dependency, in workers too, and reads every other file of the package', ON_LINUX, async (t) => {
  const { directory } = await Cluster.open(t)
  const probe = await copyWith(await built.staged(), path.join(directory, 'probe'), { bin: { polycast: 'dist/probe.js' } })
  const files = (await filesBelow(path.join(probe, 'dist'))).filter((file) => !/\.(?:d\.ts|map)$/.test(file))
  const isPage = (file: string): boolean => file.startsWith('dashboard/page/')
  const modules = files
    .filter((file) => !isPage(file) && !/(?:main|worker|command-line|host-entry)\.js$|^bundle\//.test(file))
    .map((file) => `./${file}`)
  const others = ['../package.json', ...files.filter(isPage)]
  const manifest = await readJson<Record<string, object>>(path.join(ROOT, 'package.json'))
  const dependencies = Object.keys({ ...manifest['dependencies'], ...manifest['optionalDependencies'] })
  await putFile(
    path.join(probe, 'dist/probe.js'),
    `import { createHash } from 'node:crypto'
    import { readFile } from 'node:fs/promises'
    import { createRequire } from 'node:module'
    import { isMainThread, Worker } from 'node:worker_threads'
    for (const name of ${JSON.stringify([...dependencies, ...modules])}) await import(name)
    createRequire(import.meta.url)('koffi').load(null).func('int getpid()')()
    const copies = new Set((await readFile('/proc/self/maps', 'utf8')).match(/[^ ]+[.]node\\b/g))
    if (copies.size !== 2) throw new Error('all threads should share one copy of each addon: ' + [...copies])
    if (isMainThread) await import('./keys-probe.js')
    if (isMainThread) new Worker(new URL(import.meta.url))
    else for (const name of ${JSON.stringify(others)})
      console.log(createHash('sha256').update(await readFile(new URL(name, import.meta.url))).digest('hex'))`,
  )
  // AWS's package loads most of its modules only when it is asked for keys.
  await putFile(
    path.join(probe, 'dist/keys-probe.js'),
    `import assert from 'node:assert'
    import { once } from 'node:events'
    import { writeFileSync } from 'node:fs'
    import { createServer } from 'node:http'
    import { findAccess } from './agent/transfer/sources/s3/find-access.js'
    const keys = '<Credentials><AccessKeyId>role</AccessKeyId><SecretAccessKey>s</SecretAccessKey></Credentials>'
    const sts = createServer((_, response) => response.end('<R><AssumeRoleResult>' + keys + '</AssumeRoleResult></R>'))
    await once(sts.listen(0, '127.0.0.1'), 'listening')
    const AWS_CONFIG_FILE = ${JSON.stringify(path.join(directory, 'aws-config'))}
    writeFileSync(AWS_CONFIG_FILE, '[default]\\nrole_arn=r\\nsource_profile=a\\n[profile a]\\naws_access_key_id=a\\naws_secret_access_key=s')
    const environment = { HOME: '/nonexistent', AWS_CONFIG_FILE, AWS_ENDPOINT_URL: 'http://127.0.0.1:' + sts.address().port }
    assert.equal((await findAccess({}, environment)).credentials.accessKeyId, 'role')
    sts.close()`,
  )
  const { file } = await buildExecutable(ROOT, probe, await built.dependencies(), path.join(directory, 'polycast'))
  const hashes = others.map((name) => `${sha256(readFileSync(path.join(probe, 'dist', name)))}\n`)
  assert.equal(await runProgram(file, [], { env: { NODE_OPTIONS: '--require ./of-another-program.js' } }), hashes.join(''))
})

test('over ssh, a host without Node gets the executable, also by --ssh-program, and one with Node only the app', ON_LINUX, async (t) => {
  const [hosts, { file }] = [new BareHosts(t), await built.executable(VERSION)]
  // These hosts have no gzip, so the test spends no time on compressing the executable.
  await hosts.deliver(file, [hosts.add('bare', { tools: ['sha256sum'] }), hosts.add('node', { tools: ['node'] })])
  await hosts.deliver(MAIN, [hosts.add('given', { tools: ['sha256sum'] })], '--ssh-program', file)
  assert.deepEqual(
    ['bare', 'node', 'given'].map((name) => hosts.cached(name).join()),
    ['polycast,version', 'app,version', 'polycast,version'],
  )
})

/** Starts the first machine of a secured cluster beside `machine`. Returns its agent, a sender there, and the line that joins it. */
async function firstMachine(t: TestContext, machine: EmptyDebian, folder: string): Promise<{ agent: Agent; sender: Sender; join: string }> {
  const cluster = await Cluster.open(t)
  const dataDirectory = path.join(cluster.directory, 'data')
  await succeed(runCli('init', '--data', dataDirectory, '--name', 's', '--address', ADDRESSES.neighbour))
  const agent = await cluster.start('s', {
    dataDirectory,
    launcher: machine.launcher,
    address: ADDRESSES.neighbour,
    flags: ['--mirror', 'off'],
  })
  const join = (await succeed(agent.cli('token', 'create'))).trim()
  return { agent, sender: new Sender(cluster, agent, 'm', machine.at(folder)), join }
}

test('the executable on an empty Debian, for a user without a home and with /tmp mounted noexec', ON_DEBIAN, async (t) => {
  for (const version of [VERSION, NEXT_VERSION]) await built.executable(version)
  const machine = await EmptyDebian.boot(t, built.out)
  if (machine === undefined) return
  await machine.must(`install /mnt/polycast-${VERSION} /usr/local/bin/polycast; install -d -o nobody /srv/data`)
  const asNobody = 'exec setpriv --reuid=nobody --regid=nogroup --clear-groups env HOME=/nonexistent'

  await machine.must('for folder in /tmp /var/tmp /dev/shm; do mount -t tmpfs -o noexec tmpfs $folder; done')
  const refused = await machine.run(`${asNobody} polycast agent --data /srv/data`)
  assert.equal(refused.code, 1)
  assert.match(
    refused.stderr,
    /^polycast: blake.* cannot be unpacked and loaded in \/tmp \(.*\/nonexistent \(ENOENT\)\.\n {2}Set TMPDIR .*\n$/,
  )
  await machine.must('mount -o remount,exec /var/tmp')

  const { sender, join } = await firstMachine(t, machine, '/srv/data/files')
  await machine.must(`${asNobody} ${join} --data /srv/data`)
  const startAgent = () => machine.start(`echo $$ > /run/agent.pid; ${asNobody} polycast agent --data /srv/data --drain-timeout 10m`)
  const old = startAgent()
  await sender.sees(VERSION)
  await sender.deliver('first')
  await machine.must(`name=$(printf '/tmp/Caf\\351'); echo x > "$name"; polycast send "$name" --to name=m --here --dest latin1`)

  const finish = await sender.beginSlowly('second')
  await machine.must(`install /mnt/polycast-${NEXT_VERSION} /usr/local/bin/polycast; kill $(cat /run/agent.pid)`)
  await until('the old agent waits', () => old.complained().includes('waiting for transfers'))
  await finish()
  await succeed(old.result)
  const next = startAgent()
  await sender.sees(NEXT_VERSION)

  await machine.must('kill $(cat /run/agent.pid); rm /usr/local/bin/polycast')
  await succeed(next.result)
  assert.equal(await machine.must('find /tmp /var/tmp /dev/shm -name ".polycast-*" -o -name "*.node"'), '')
  await sender.assertKept('first')
})

test('polycast up on an empty Debian: for a user, and as a service that replaces no file', ON_DEBIAN, async (t) => {
  await built.executable(VERSION)
  const machine = await EmptyDebian.boot(t, built.out)
  if (machine === undefined) return
  const [unit, configuration] = ['/etc/systemd/system/polycast.service', '/etc/polycast/agent.yaml']
  const show = (): Promise<string> => machine.must('systemctl show -p MainPID,ActiveState,UnitFileState polycast')
  await machine.must(`install /mnt/polycast-${VERSION} /usr/local/bin/polycast; install -d -o nobody /srv/home`)
  const asNobody = 'setpriv --reuid=nobody --regid=nogroup --clear-groups env HOME=/srv/home polycast up'

  assert.match((await machine.run(`${asNobody} --service`)).stderr, /a service requires root/)
  assert.match(
    (await machine.run(`install /usr/local/bin/polycast /root; chmod 700 /root; /root/polycast up --service`)).stderr,
    /could not run \/root/,
  )
  const [, stop] = /until: (kill \d+)/.exec(await machine.must(`${asNobody} --new`)) ?? []
  await machine.must(`${stop}; while [ -e /srv/home/.local/state/polycast/lock ]; do sleep 0.1; done`)

  await putFile(machine.at(configuration), 'data: /srv/data\n')
  assert.match((await machine.run('polycast up --new --service')).stderr, /names the data directory \/srv\/data/)
  await putFile(machine.at(configuration), 'name: mine\n')
  await machine.must('mkdir -p /var/lib/polycast/files; touch /var/lib/polycast/files/site')
  assert.match((await machine.run('polycast up --new --service')).stderr, /also the delivered ones/)
  const asked = await machine.must(`umask 077; echo | script -qec 'polycast up --new' /dev/null`)
  assert.match(asked, /Install a service[^]*mine is the first machine[^]*runs as the service/)
  const transcript = blocksOf('docs/operating/start.md')
    .find(({ language }) => language === 'console')!
    .text.split('\n')
  // This machine had a configuration already, and the answer was typed before the question.
  const serviceLines = transcript.filter((line) => SERVICE_LINE.test(line) && !line.includes('agent.yaml'))
  assertShows(asked.replace('[Y/n] ', '[Y/n]\n'), serviceLines)
  assert.equal(readFileSync(machine.at(configuration), 'utf8'), 'name: mine\n')
  const shipped = readFileSync(path.join(ROOT, 'deploy/debian/polycast.service'), 'utf8')
  assert.equal(readFileSync(machine.at(unit), 'utf8'), shipped.replace('/usr/bin/polycast', '"/usr/local/bin/polycast"'))
  await machine.must('polycast send /etc/passwd --to all --here; cmp /etc/passwd /var/lib/polycast/files/passwd')

  const asService = 'setpriv --reuid=polycast --regid=polycast --clear-groups env HOME=/var/lib/polycast polycast'
  assert.match(await machine.must(`${asService} backup /tmp/mine.tar.gz`), /backup of mine in \/var\/lib\/polycast\.$/m)

  const running = await show()
  assert.match(running, /=active[^]*=enabled/)
  assert.match(await machine.must('polycast up --service'), /runs here already, as the service/)
  assert.match(await machine.must(`code=0; ${asNobody} || code=$?; test $code = 3`), /An agent of another user is already running here/)
  assert.equal(await show(), running)

  assert.match(await machine.must('polycast restart; polycast status'), /The service polycast has restarted[^]*as the service polycast/)
  assert.notEqual(await show(), running)
  assert.match(await machine.must('polycast down; polycast status || test $? = 4'), /has stopped[^]*mine, not running/)
  assert.match(await show(), /=inactive[^]*=enabled/)
  assert.match(await machine.must('polycast restart'), /The service polycast has started/)

  await machine.must(`systemctl disable --now polycast; echo '# mine' >> ${unit}; systemctl daemon-reload`)
  assert.match((await machine.run('polycast up --no-service')).stderr, /belongs to the service/)
  await machine.must(`polycast up; grep -q '# mine' ${unit}`)
  assert.match(await show(), /=active[^]*=disabled/)
})

test('the deb on an empty Debian, under its systemd', ON_DEBIAN, async (t) => {
  const [first, next] = [await built.deb(VERSION), await built.deb(NEXT_VERSION)].map((file) => `/mnt/${path.basename(file)}`)
  const machine = await EmptyDebian.boot(t, built.out)
  if (machine === undefined) return
  const show = async (property: string): Promise<string> => (await machine.must(`systemctl show --value -p ${property} polycast`)).trim()
  const state = async (): Promise<string> => `${await show('UnitFileState')} ${await show('ActiveState')}`
  const journal = (): Promise<string> => machine.must('journalctl -u polycast -o cat')
  const configuration = '/etc/polycast/agent.yaml'

  await machine.must(`dpkg -i ${first}; dpkg --verify polycast`)
  assert.equal(await state(), 'enabled active', await journal())
  const status = await machine.must(`cat /proc/${await show('MainPID')}/status /proc/${await show('MainPID')}/maps`)
  for (const sign of [/^Uid:\t[1-9]/m, /^CapBnd:\t0+400$/m, /^NoNewPrivs:\t1$/m, /^Seccomp:\t2$/m, /\/usr\/lib\/polycast\/koffi\.node$/m])
    assert.match(status, sign)
  await machine.must('systemd-analyze verify polycast.service; systemd-analyze security --threshold=30 polycast.service')

  const { agent, sender, join } = await firstMachine(t, machine, '/srv/www')
  await machine.must('install -d -o polycast -g www-data -m 2775 /srv/www; usermod -aG www-data polycast')
  const settings = 'dest-roots: [/srv/www]\\nhooks: ["note=mktemp && touch /srv/www/hooked && ! touch /opt/open/hooked"]\\n'
  await machine.must(`install -d -o polycast /opt/open; printf '${settings}' >> ${configuration}; ${join.replace('join', 'up --join')}`)
  await machine.must('test ! -e /etc/systemd/system/polycast.service; bash -c ". /usr/share/bash-completion/completions/polycast"')
  await machine.must('gzip -t /usr/share/man/man1/polycast.1.gz; cd /usr/share; test -s zsh/*/_polycast -a -s fish/*/polycast.fish')
  await sender.sees(VERSION)
  await sender.deliver('first')
  await machine.must('mkdir -p /tmp/site/sub; echo x > /tmp/site/x')
  await machine.must('polycast send /tmp/site --to name=m --here --release --dest site --then note')
  const rights = await machine.must('cd /srv/www/site; stat -Lc "%a %G" . releases current current/sub')
  assert.equal(rights, '2755 www-data\n'.repeat(4), 'directories inherit the set-gid bit and the group')
  await machine.must('test -e /srv/www/hooked; systemctl reload polycast')
  await until('it has reloaded', async () => (await journal()).includes('was reloaded'))

  const finish = await sender.beginSlowly('second')
  const oldPid = await show('MainPID')
  const upgrade = machine.run(`dpkg -i ${next}`)
  await until('the old agent waits', async () => (await journal()).includes('waiting for transfers'))
  assert.equal(await show('MainPID'), oldPid)
  await finish()
  await succeed(upgrade)
  await sender.sees(NEXT_VERSION)
  assert.doesNotMatch(await journal(), /"level":"(?:error|fatal)"|Failed with result/)

  await machine.must(`mkdir /etc/docker; echo '{}' > /etc/docker/daemon.json; polycast image setup`)
  assert.match(readFileSync(machine.at('/etc/docker/daemon.json'), 'utf8'), /127\.0\.0\.1:501"/)
  await machine.must('dpkg --remove polycast')
  assert.equal(readFileSync(machine.at('/etc/docker/daemon.json'), 'utf8'), '{}\n', 'the removal undoes the setup of engines')
  assert.equal(await show('ActiveState'), 'inactive')
  assert.deepEqual(
    ['/usr/bin/polycast', '/usr/lib/polycast'].map((file) => existsSync(machine.at(file))),
    [false, false],
  )
  assert.match(readFileSync(machine.at(configuration), 'utf8'), /^dest-roots/m)
  await machine.must(`dpkg -i ${first}`)
  assert.equal(await state(), 'enabled active')
  await sender.sees(VERSION)

  await machine.must('gpasswd --delete polycast www-data')
  await t.test("the manual's example of a release", (step) => releasesAsInTheManual(step, machine, agent))

  await machine.must(`systemctl disable --now polycast; dpkg -i ${next}`)
  assert.equal(await state(), 'disabled inactive', 'an upgrade starts no service that an operator has stopped')
  assert.match(await machine.must('dpkg --purge polycast'), /\/var\/lib\/polycast is kept/)
  assert.equal(existsSync(machine.at('/etc/polycast')), false)
  assert.ok(statSync(machine.at('/var/lib/polycast/trust/node.key')).uid > 0)
  await sender.assertKept('first')
})

test('when rpm installs, upgrades and removes the package, the service follows and the configuration stays', WITH_RPM, async (t) => {
  const [first, next] = [await built.rpm(VERSION), await built.rpm(NEXT_VERSION)].map((file) => `/mnt/${path.basename(file)}`)
  const machine = await EmptyDebian.boot(t, built.out)
  if (machine === undefined) return
  const state = (): Promise<string> => machine.must('echo $(systemctl is-enabled polycast) $(systemctl is-active polycast)')
  const configuration = '/etc/polycast/agent.yaml'
  // On Debian, the database of rpm does not know the installed libraries. A script that fails is only a warning to rpm.
  const rpm = async (args: string): Promise<void> =>
    assert.doesNotMatch(await machine.must(`rpm --nodeps ${args} 2>&1`), /failed|not start/)

  await rpm(`--install ${first}`)
  assert.equal(await state(), 'enabled active\n')
  await machine.must(`cmp /usr/bin/polycast /mnt/polycast-${VERSION}; echo 'name: edited' >> ${configuration}`)
  assert.equal(await machine.must('stat -c "%U %a" /usr/bin/polycast /var/lib/polycast'), 'root 755\npolycast 755\n')

  await rpm(`--upgrade ${next}`)
  assert.equal(await state(), 'enabled active\n')
  await machine.must(`cmp /proc/$(systemctl show --value -p MainPID polycast)/exe /mnt/polycast-${NEXT_VERSION}`)
  await machine.must('polycast send /etc/passwd --to name=edited --here')

  await machine.must(`mkdir /etc/docker; echo '{}' > /etc/docker/daemon.json; polycast image setup; grep -q 501 /etc/docker/daemon.json`)
  await rpm('--erase polycast')
  assert.equal(await machine.must('cat /etc/docker/daemon.json; systemctl show --value -p ActiveState polycast'), '{}\ninactive\n')
  assert.equal(await machine.must('find /usr /etc/systemd -name "*polycast*"; cmp /etc/passwd /var/lib/polycast/files/passwd'), '')

  await rpm(`--install ${first}`)
  assert.equal(await state(), 'enabled active\n')
  assert.match(readFileSync(machine.at(configuration), 'utf8'), /^name: edited$/m)
  await machine.must('systemctl disable --now polycast')
  await rpm(`--upgrade ${next}`)
  assert.equal(await state(), 'disabled inactive\n', 'an upgrade starts no service that an operator has stopped')
})

async function releasesAsInTheManual(t: TestContext, machine: EmptyDebian, sender: Agent): Promise<void> {
  const example = new ReleaseExample(machine, sender, (await Cluster.open(t)).directory)
  await example.follow('Restarting a service from a hook')
  await succeed(example.release('v1'))
  assert.equal(await example.served(), 'v1')
  const broken = await example.release('v2', 0o644)
  assert.equal(broken.code, 3)
  assert.match(broken.stdout + broken.stderr, /hook-failed[^]*Job for app.service failed/)
  assert.equal(await example.served(), 'v1')
  for (const command of ['stop app', 'restart systemd-journald'])
    assert.match(
      (await machine.run(`setpriv --reuid=polycast --regid=polycast --clear-groups systemctl ${command}`)).stderr,
      /Access denied|authentication required/,
    )

  await machine.must('systemctl mask --now polkit dbus.socket dbus')
  await example.follow('Restarting a service without polkit')
  await succeed(example.release('v3'))
  assert.equal(await example.served(), 'v3')
  await succeed(sender.cli('undo', 'app'))
  assert.equal(await example.served(), 'v1')
}

test('the chart names its image by a tag, a digest or both', WITH_HELM, async () => {
  const digest = `sha256:${'a'.repeat(64)}`
  for (const [tag, ending] of [
    ['1.2.3', ':1.2.3'],
    [digest, `@${digest}`],
    [`@${digest}`, `@${digest}`],
    [`1.2.3@${digest}`, `:1.2.3@${digest}`],
  ]) {
    const images = JSON.stringify(await render(`image.tag="${tag}"`)).matchAll(/"image":"polycast([^"]*)"/g)
    assert.deepEqual(new Set([...images].map((match) => match[1])), new Set([ending]))
  }
})

test('a machine with podman and both versions of the image', async (t) => {
  const host = await EngineHost.open(t, 'podman', 'runc', 'curl', 'mmdebstrap')
  if (host === undefined) return
  for (const version of [VERSION, NEXT_VERSION]) await succeed(host.run('podman', 'load', '-i', await built.image(version)))
  await t.test('the pods of the chart form a cluster, set up the engine and set it back, and replace lost members', WITH_HELM, () =>
    runPods(host),
  )
  await t.test('the image, read-only and for a user other than root', (step) => runAndRemoveImage(step, host))
})

async function runAndRemoveImage(t: TestContext, host: EngineHost): Promise<void> {
  const cluster = await Cluster.open(t)
  const source = await cluster.start('s', { launcher: ['nsenter', `--net=${host.at('/proc/1/ns/net')}`] })
  const flags = [
    '--name=m',
    '--network=host',
    '--read-only',
    '--read-only-tmpfs=false',
    '--cap-drop=ALL',
    '--user=1234',
    '-v=data:/var/lib/polycast',
  ]
  const agent = [
    'agent',
    '--name=m',
    `--join=${source.gossip}`,
    '--drain-timeout=10m',
    '--event-handler=user=cat > /var/lib/polycast/heard',
  ]
  const start = (version: string) => host.start('m', 'ready name=', 'env', ...PODMAN_RUN, ...flags, `polycast:${version}`, ...agent)
  await start(VERSION)
  const volume = (await succeed(host.run('podman', 'volume', 'inspect', '--format={{.Mountpoint}}', 'data'))).trim()
  const sender = new Sender(cluster, source, 'm', host.at(`${volume}/files`))
  await sender.sees(VERSION)
  await sender.deliver('first')
  await succeed(source.cli('event', 'hello', 'there'))
  await until('a handler ran in its shell', async () => (await host.run('cat', `${volume}/heard`)).stdout === 'there\n')

  const finish = await sender.beginSlowly('second')
  const stopped = host.stop('m')
  await until('the old agent waits', () => host.said('m').includes('waiting for transfers'))
  await finish()
  await stopped
  await start(NEXT_VERSION)
  await sender.sees(NEXT_VERSION)

  await host.stop('m')
  await succeed(host.run('podman', 'rmi', '--all'))
  await sender.assertKept('first')
}

async function runPods(host: EngineHost): Promise<void> {
  const pods = await Pods.open(host)
  const inSeed = (...args: string[]): Promise<string> =>
    succeed(host.run('podman', '--runtime=runc', 'exec', 'polycast-seeds-0', 'polycast', ...args))
  const askSeed = <T>(route: string): Promise<T> => pods.ask('polycast-seeds-0', 7848, route)
  const members = async () => (await askSeed<MemberList>('/v1/members')).members
  const areAlive = (count: number) =>
    until(`${count} pods are alive`, async () => (await members()).filter(({ status }) => status === 'alive').length >= count)
  const engine = host.at(`${NODE_ROOT}/etc/docker/daemon.json`)
  await putFile(engine, '{}\n')
  await putFile(host.at(`${NODE_ROOT}/etc/ssl/certs/ca-certificates.crt`), '# of the node\n')
  await putFile(host.at(`${NODE_ROOT}/etc/polycast/engines/other/ca.crt`), '# of an engine\n')
  const settings = ['agents.destRoots=["/srv/app"]', 'ports={"gossip":7846,"swarm":7847,"http":7848}']
  const installed = await render(...settings)
  await pods.start('polycast-seeds-0', installed)
  assert.equal(await pods.isReady('polycast-seeds-0'), false)
  await pods.start('node', installed)
  assert.match(readFileSync(engine, 'utf8'), /127\.0\.0\.1:501/)
  await areAlive(2)
  for (const pod of ['polycast-seeds-0', 'node']) await until(`${pod} is ready`, () => pods.isReady(pod))
  const copies = 'test -x /bin/chroot && cat /etc/ssl/certs/ca-certificates.crt /etc/polycast/engines/other/ca.crt'
  assert.equal(await succeed(host.run('podman', '--runtime=runc', 'exec', 'node', 'sh', '-c', copies)), '# of the node\n# of an engine\n')
  await inSeed('send', '/bin/busybox', '--to', 'name=node')

  await inSeed('rate', '--upload', '16KiB')
  const id = (await inSeed('send', '/usr/lib/polycast/koffi.node', '--to', 'name=node', '--detach')).trim()
  await until('the first bytes arrive', async () =>
    (await askSeed<DeliveryInfo>(`/v1/deliveries/${id}`)).members.some(({ haveBytes }) => haveBytes > 0),
  )
  const stopped = host.stop('node')
  await until('the old pod waits', () => host.said('node').includes('waiting for transfers'))
  await inSeed('rate', '--upload', '0')
  await inSeed('deliveries', 'follow', id)
  await stopped
  const key = installed.filter(({ kind }) => kind === 'Secret')
  const upgraded = await render(...settings, `image.tag="${NEXT_VERSION}"`, 'engines="undo"', 'gossipKeySecret="polycast-gossip"')
  await pods.start('node', [...upgraded, ...key])
  await until('the new version is a member', async () => (await members()).some(({ version }) => version === NEXT_VERSION))
  assert.equal(readFileSync(engine, 'utf8'), '{}\n')
  await Promise.all(['node', 'polycast-seeds-0'].map((pod) => host.stop(pod)))

  const secured = await render(...settings, 'secured=true')
  await pods.start('polycast-seeds-0', secured)
  assert.ok(await pods.isReady('polycast-seeds-0'))
  const tokenFor = async (role: string) => btoa((await inSeed('token', 'create', '--role', role, '--group', `${role}s`)).split(' ').at(-1)!)
  const data = { node: await tokenFor('node'), seed: await tokenFor('seed') }
  const complete = [...secured, { kind: 'Secret', metadata: { name: 'polycast-tokens' }, data } satisfies Manifest]
  await putFile(engine, 'no JSON')
  const [, said] = await Promise.all(['polycast-seeds-1', 'node'].map((pod) => pods.start(pod, complete)))
  assert.match(said!, /setup has failed/)
  await areAlive(3)
  // The second seed gets its copies some time after it has joined. Its API would also list the tokens that only the first one has.
  await until('the second seed has both tokens on its disk', () => {
    const records = readFileSync(host.at('/root/claims/polycast-seeds-1/records'), 'latin1').split('"subject":')
    return ['nodes', 'seeds'].every((group) => records.some((one) => one.startsWith('"token/') && one.includes(`\\"${group}\\"`)))
  })

  await Promise.all(['polycast-seeds-0', 'node'].map((pod) => pods.lose(pod)))
  pods.serving = 1
  await Promise.all(['polycast-seeds-0', 'node'].map((pod) => pods.start(pod, complete)))
  await areAlive(3)
  await inSeed('send', '/etc/passwd', '--to', 'all')
  await Promise.all(['node', 'polycast-seeds-0', 'polycast-seeds-1'].map((pod) => host.stop(pod)))
  assert.deepEqual(readdirSync(host.at(`${NODE_ROOT}/srv/app`)).toSorted(), ['busybox', 'koffi.node', 'passwd'])
}

const OTHER =
  process.arch === 'x64'
    ? ({ architecture: 'arm64', qemu: 'qemu-aarch64' } as const)
    : ({ architecture: 'x64', qemu: 'qemu-x86_64' } as const)

test('the executable for the other processor takes a delivery in an emulator', needs('mmdebstrap', OTHER.qemu), async (t) => {
  const cluster = await Cluster.open(t)
  const { architecture, qemu } = OTHER
  const said = await runProgram(process.execPath, [
    path.join(ROOT, 'dist/tools/package.js'),
    'executable',
    '--arch',
    architecture,
    '--out',
    cluster.directory,
  ])
  assert.match(said, /is from the npm package node-linux-\w+, checked against the pinned hash: .*SHASUMS256.txt cannot be fetched/)
  assert.match(await runProgram('sha256sum', ['--check', 'SHA256SUMS'], { cwd: cluster.directory }), /^install.sh: OK\npolycast-/)
  const libraries = await imageBase(ROOT, architecture, true)
  const source = await cluster.start('s')
  const member = await cluster.start('m', {
    main: path.join(cluster.directory, `polycast-${VERSION}-linux-${architecture}`),
    // The cluster passes the path of Node as the first argument. The executable needs no Node, so the launcher drops it.
    launcher: ['sh', '-c', `shift; exec ${qemu} -L "$0" "$@"`, libraries],
    join: [source],
  })
  const sender = new Sender(cluster, source, 'm', member.received(''))
  await sender.sees(VERSION)
  // On a busy machine the emulator takes longer to start the thread for transfers than a sender waits for the answer to its offer.
  await member.get(await cluster.file('own', Buffer.from('x')))
  await sender.deliver('first')
})
