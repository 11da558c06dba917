/** `--ssh` against real sshds, with logins that are not root: the manual, and the relayed way. ssh-ways.test.ts has the direct one. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { MIB, sampleBytes, until, type CliResult, type RunningCli } from '../testing/cluster.ts'
import { assertShows, blocksOf } from '../testing/manual-pages.ts'
import { needs } from '../testing/shell.ts'
import { NEEDS_SSHD, receiptsOf, SshHosts, type SshHostOptions } from './testing/ssh-hosts.ts'

const SIZE = 8 * MIB
const PATIENT = ['--ssh-timeout', '3m']

async function open(t: TestContext, prefix: string, ...hosts: SshHostOptions[]): Promise<SshHosts> {
  const usual = { user: 'deploy', installed: 'polycast' } as const
  const made = await SshHosts.up(t, {
    prefix,
    hosts: hosts.map((host) => ({ ...usual, ...host, before: `${host.before ?? ':'}; chown deploy /srv` })),
  })
  made.variables = { POLYCAST_SSH_WAY: 'relay' }
  return made
}

/** Writes a new file on the operator's machine. */
function source(hosts: SshHosts, name: string, bytes = SIZE): Buffer {
  const content = sampleBytes(name, bytes)
  writeFileSync(path.join(hosts.directory, name), content)
  return content
}

function untilQuiet(hosts: SshHosts, ...numbers: number[]): Promise<void> {
  return until('no process is left', () => numbers.every((host) => hosts.strays(host).length === 0))
}

test(
  variation('the manual works through a strict jump host, for a user whose login script prints'),
  { skip: NEEDS_SSHD.skip || needs('ansible-inventory').skip },
  async (t) => {
    const chatty = String.raw`printf '#!/bin/sh\nprintf Welcome; echo motd >&2; exec sh "$@"\n' >/opt/login; chmod +x /opt/login
    sed -i '/^deploy/s,/bin/sh,/opt/login,' /etc/passwd`
    const services = `mkdir -p /etc/nginx; cd /usr/local/bin; printf '#!/bin/sh\\necho $POLYCAST_ACTION $(cat version) >>~/ran' >systemctl
    printf '#!/bin/sh\\n[ $1 = -s ] || grep -q events \${3:-/etc/nginx/nginx.conf}' >nginx; chmod +x systemctl nginx; cd /`
    const usual = { hasSudo: true, before: services }
    const hosts = await open(
      t,
      'sshpage',
      { ...usual, sshdOptions: ['MaxStartups 1'] },
      { ...usual, jump: 1, before: `${services}; ${chatty}` },
      { ...usual, jump: 1, installed: 'node' },
    )
    hosts.variables = {}
    const tar = source(hosts, 'app.tar')
    await hosts.must(0, `mkdir site build; echo page >site/index.html; echo one >build/version; echo 'events {}' >nginx.conf`)
    await hosts.must(0, `echo 'hostname >>/run/shared/migrated' >build/migrate; chmod +x build/migrate`)
    await hosts.must(0, `printf '[web]\\nweb[1:3]\\n[db]\\ndb1 ansible_host=192.0.2.1\\n' >inventory.ini`)
    const blocks = blocksOf('docs/operating/ssh.md')
    for (const { language, text } of blocks) {
      const [command = '', ...lines] = text.split('\n')
      if (language === 'console') assertShows(await hosts.must(0, command.slice(2)), lines)
      // No command may depend on what an earlier one has left on the operator's machine.
      else await hosts.must(0, text.replaceAll('\n', '; rm -rf /var/tmp/polycast-state-0\n'))
      if (text.includes('--release')) await hosts.must(0, 'echo two >build/version')
    }
    for (const host of [1, 2, 3]) {
      for (const file of ['/srv/app.tar', '/home/deploy/app.tar']) assert.ok(readFileSync(hosts.at(host, file)).equals(tar))
      const found = await hosts.must(
        host,
        'stat -c %U /srv/app.tar; cat /srv/site/index.html /srv/app/current/version /root/ran /etc/nginx/nginx.conf',
      )
      assert.equal(found, 'deploy\npage\none\ndeliver two\nundo one\nevents {}\n')
    }
    assert.equal(await hosts.must(0, 'cat migrated'), 'web1\n')
    await untilQuiet(hosts, 0, 1, 2, 3)
  },
)

test(variation('each failing host reports its cause, and a host with closed ports gets its copy through ssh'), NEEDS_SSHD, async (t) => {
  const hosts = await open(
    t,
    'sshfail',
    { before: 'mount -t tmpfs -o size=4m tmpfs /var/tmp; for one in /tmp /home/deploy; do mount --bind /var/tmp $one; done' },
    { sshdOptions: ['DisableForwarding yes'] },
    { before: 'mount -t tmpfs -o size=1m tmpfs /srv' },
    { sshdOptions: ['PubkeyAuthentication no'] },
  )
  hosts.lan.drop(2, 'tcp flags == syn tcp dport != { 22, 7951 } iifname != lo')
  const name = `it's $(touch x) *`
  const content = source(hosts, name)
  const { code, stdout, stderr } = await hosts.polycast('send', name, '--ssh', 'web[1-4],web4:23', '--dest', '/srv/', ...PATIENT)
  assert.equal(code, 3, stdout + stderr)
  for (const line of [/^web3: failed {2}no-space/m, /^web4: unreachable .*Permission denied/m, /^web4_23: .*refused/m, /^2 of 5 members/m])
    assert.match(stdout, line)
  assert.match(stderr, /web4: Check the user and the key[^]*No other host could connect to web2, so 2 copies[^]*8.0 MiB instead of 16/)
  for (const host of [1, 2]) assert.ok(readFileSync(hosts.at(host, `/srv/${name}`)).equals(content))
  assert.equal(await hosts.must(1, 'ls -A /srv'), `${name}\n`, 'the folder that the file has passed through is gone')

  await t.test('when the command names a port that the firewall leaves open, the hosts relay to each other', async () => {
    source(hosts, 'relayed')
    const sentBytes = (): number => ['h1', 'h2'].reduce((sum, host) => sum + hosts.lan.counters()[host]!.tx, 0)
    const before = sentBytes()
    const result = await hosts.polycast(
      'send',
      'relayed',
      '--ssh',
      'web1,web2',
      '--dest',
      '/srv/',
      '--relay-port',
      '7951',
      '--rate',
      '4MB/s',
    )
    assert.deepEqual([result.code, result.stderr], [0, ''])
    assert.ok(sentBytes() - before > SIZE / 4)
  })

  await t.test('a file that passes through the disk of its destination resumes after Ctrl-C', async () => {
    source(hosts, 'long', 4 * SIZE)
    const send = ['send', 'long', '--ssh', 'web1', '--dest', '/srv/', '--json']
    const running = hosts.start(0, ['polycast', ...send, '--rate', '500kB/s'])
    await until('web1 has a part', () => /"haveBytes":\d{7}/.test(running.printed()))
    running.kill('SIGINT')
    await running.result
    assert.ok(receiptsOf(await hosts.polycast(...send), 0)['web1']!.reusedBytes > 0)
    assert.doesNotMatch(await hosts.must(1, 'ls -A /srv'), /polycast/)
  })

  await t.test("an unknown host key is refused and named, and ssh's configuration breaks no session", async () => {
    const awkward = ['LogLevel QUIET', 'StdinNull yes', 'SessionType none', 'ForkAfterAuthentication yes', 'RemoteCommand top']
    const shared = ['ControlMaster auto', 'ControlPersist 10m', 'ControlPath /tmp/master-%n']
    const config = ['IgnoreUnknown UseKeychain', 'UseKeychain yes', ...awkward, ...shared, 'Host web2', 'UserKnownHostsFile /dev/null']
    await hosts.must(0, `mkdir -p ~/.ssh; echo '${config.join('\n')}' >~/.ssh/config; echo small >small`)
    const { web1, web2 } = receiptsOf(
      await hosts.polycast('send', 'small', '--ssh', 'web1,web2', '--dest', '/srv/', '--json', ...PATIENT),
      3,
    )
    assert.deepEqual([web1!.status, web2!.error!.params['variant']], ['done', 'host-key'])
    assert.doesNotMatch(await hosts.must(0, 'ls /tmp'), /master/)
  })
})

test("logins of one group share a destination's releases, and run none of each other's commands", NEEDS_SSHD, async (t) => {
  const before = `echo web:x:2100:deploy,other >>/etc/group; install -d -m 2775 -g web /srv/app
    printf '#!/bin/sh\\numask 077; exec sh "$@"\\n' >/opt/login; chmod +x /opt/login; sed -i '/^deploy/s,/bin/sh,/opt/login,' /etc/passwd`
  const hosts = await open(t, 'sshteam', { before })
  const as = (user: string, ...args: string[]): Promise<CliResult> => hosts.polycast(...args, '--ssh', `${user}@web1`, '--json', ...PATIENT)
  const release = async (user: string, version: string, ...args: string[]): Promise<CliResult> => {
    await hosts.must(0, `mkdir -p app; echo ${version} >app/version`)
    return as(user, 'send', 'app', '--dest', '/srv/app', '--release', ...args)
  }
  const state = (): Promise<string> => hosts.must(1, 'cd /srv/app; cat current/version /home/*/ran; stat -c %U releases/* | sort')

  receiptsOf(await release('deploy', 'one', '--shared', 'logs/', '--then', 'echo deploy $(id -un) >>~/ran'), 0)
  const second = await release('other', 'two', '--no-then')
  assert.equal(second.stderr, '')
  receiptsOf(second, 0)
  assert.equal(receiptsOf(await as('other', 'undo', '/srv/app'), 3)['web1']!.error!.code, 'hook-unknown')
  receiptsOf(await as('other', 'undo', '/srv/app', '--then', 'echo other $(id -un) >>~/ran'), 0)
  assert.equal(await state(), 'one\ndeploy deploy\nother other\ndeploy\nother\n')
  assert.equal(await hosts.must(1, `find /srv/app -type f -perm /044 -exec grep -l 'id -un' {} + || :`), '')
})

test('commands that are broken off leave nothing running', NEEDS_SSHD, async (t) => {
  const hosts = await open(t, 'sshkill', {}, {})
  const start = (...args: string[]): RunningCli => hosts.start(0, ['polycast', ...args, '--ssh', 'hosts.txt', '--json', ...PATIENT])
  /** Starts a delivery that would take minutes, and resolves once web1 has received part of it. */
  const begun = async (name: string): Promise<RunningCli> => {
    source(hosts, name, 8 * SIZE)
    const running = start('send', name, '--rate', '500kB/s')
    await until('web1 has a part', () => /"web1","state":"receiving","haveBytes":\d{7}/.test(running.printed()))
    return running
  }

  await t.test('a second operator works meanwhile, no key is on a disk, and the delivery resumes after kill -9', async () => {
    const running = await begun('large')
    source(hosts, 'small', 1000)
    receiptsOf(await start('send', 'small').result, 0)
    assert.equal(await hosts.must(1, `grep -rlE 'PRIVATE KEY-|pcl1[.][a-zA-Z0-9_-]{43}' /home /var/tmp /tmp /dev/shm || true`), '')
    // Other users may enter only the folder of the empty files that tell them of a delivery.
    const reachable = `find /var/tmp /tmp -mindepth 1 -maxdepth 1 -perm /077 -printf '%f %m\\n'; find /var/tmp/polycast-lists-* -type f ! -empty`
    assert.equal(await hosts.must(1, `${reachable}; ss -Hlun`), 'polycast-lists-2001 711\n')
    running.kill('SIGKILL')
    await untilQuiet(hosts, 0, 1, 2)
    assert.equal(existsSync(hosts.at(1, '/home/deploy/large')), false)
    assert.ok(receiptsOf(await start('send', 'large').result, 0)['web1']!.reusedBytes > 0)
  })

  await t.test(variation('a host whose process is killed gets its receipt, and Ctrl-C ends the rest'), async () => {
    const running = await begun('other')
    process.kill(hosts.strays(2).find(({ command }) => command.includes('ssh-host'))!.pid, 'SIGKILL')
    await until('web2 has its receipt', () => running.printed().includes('ssh-lost'))
    running.kill('SIGINT')
    assert.match(receiptsOf(await running.result, 130)['web2']!.error!.message, /ended by signal 9/)
    await untilQuiet(hosts, 0, 1, 2)
  })

  await t.test(variation('a rollout whose operator is killed halfway finishes its hook, and can be undone'), async () => {
    await hosts.must(0, 'mkdir app; echo one >app/version')
    receiptsOf(await start('send', 'app', '--release', '--id', 'v1').result, 0)
    await hosts.must(0, 'echo two >app/version')
    assert.match((await start('send', 'app', '--release', '--id', 'v1').result).stdout, /already know a release v1/)
    const hook = '[ $(hostname) = web1 ] || [ -e ~/waits ] || { touch ~/waits; until [ -e ~/go ]; do sleep 0.1; done; false; }'
    const running = start('send', 'app', '--release', '--batch', '1', '--then', hook)
    await until('the hook of web2 runs', () => existsSync(hosts.at(2, '/home/deploy/waits')))
    running.kill('SIGKILL')
    await untilQuiet(hosts, 1)
    await hosts.must(2, 'touch /home/deploy/go')
    await untilQuiet(hosts, 0, 2)
    assert.equal(await hosts.must(2, 'cat /home/deploy/app/current/version'), 'one\n', 'the failed hook has switched web2 back')
    receiptsOf(await start('undo', 'app').result, 0)
    for (const host of [1, 2]) assert.equal(await hosts.must(host, 'cat /home/deploy/app/current/version'), 'one\n')
  })

  await t.test(variation('a host switches to a release even if it has switched to an older one with the same id'), async () => {
    await hosts.must(1, 'rm /home/deploy/app/.polycast-orders.json')
    await hosts.must(0, 'echo three >app/version; polycast send app --ssh web1 --release --id v1 --no-then')
    assert.equal(await hosts.must(1, 'cat /home/deploy/app/current/version'), 'three\n')
  })

  await t.test(variation('an undo runs the command of its --then'), async () => {
    await hosts.must(0, `polycast undo app --ssh web1 --then 'cp version ~/restarted'`)
    assert.equal(await hosts.must(1, 'cat /home/deploy/restarted'), 'one\n')
  })

  await t.test(variation('when its output pipe is closed, a command still delivers, here into the home directory itself'), async () => {
    await hosts.must(0, 'mkdir dots; echo set >dots/.vimrc; polycast send dots --ssh web1 --dest /home/deploy --json | true')
    assert.equal(await hosts.must(1, 'cat /home/deploy/.vimrc'), 'set\n')
  })

  await t.test(variation('an operator without /proc, /sys and the calls of Linux sends a directory, and cleans up'), async () => {
    await hosts.must(0, `mkdir tree; echo leaf >tree/file`)
    // The hash's addon is loaded first, because this machine has none for macOS.
    const asMac = `require('/run/checkout/node_modules/@napi-rs/blake-hash'); Object.defineProperty(process, 'platform', { value: 'darwin' })`
    writeFileSync(path.join(hosts.directory, 'mac.cjs'), asMac)
    const send = 'NODE_OPTIONS="-r ./mac.cjs" polycast send tree --ssh hosts.txt --ssh-clean'
    await hosts.must(0, `unshare --mount sh -ec 'for one in /sys /proc; do mount -t tmpfs tmpfs $one; done; ${send}'`)
    assert.equal(
      await hosts.must(1, `cat /home/deploy/tree/file; find /var/tmp /tmp /home -name '*polycast' -o -name 'polycast-*'`),
      'leaf\n',
    )
  })
})
