/** The things that deploy scripts need of `--ssh`, against real sshds and the real sudo: passwords, hooks, and several sources. */
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { until } from '../testing/cluster.ts'
import { needs } from '../testing/shell.ts'
import { NEEDS_SSHD, receiptsOf, SshHosts } from './testing/ssh-hosts.ts'

const NEEDS = { skip: NEEDS_SSHD.skip || needs('openssl', 'script').skip }
const PASSWORD = `it's "$ecret" \\ ä`
/** Gives `deploy` the password, and lets it use sudo with that. */
const WITH_PASSWORD = `printf '%s\\n' 'it'\\''s "$ecret" \\ ä' | openssl passwd -5 -stdin >/run/hash
  sed -i "s|^deploy:[^:]*|deploy:$(cat /run/hash)|" /etc/shadow; echo 'deploy ALL=(ALL:ALL) ALL' >>/etc/sudoers; echo 'Defaults timestamp_timeout=0' >>/etc/sudoers`
/** A Node of the login user on root's PATH, as a version manager leaves it. It leaves a trace if root runs it. */
const OWN_NODE = `printf '#!/bin/sh\\ntouch /srv/ran-as-$(id -un)\\n' >/home/deploy/node; chmod +x /home/deploy/node; ln -s /home/deploy/node /usr/local/bin/node`

test('three hosts: sudo without a password, sudo with one, and a login by password', NEEDS, async (t) => {
  const hosts = await SshHosts.up(t, {
    prefix: 'sshdeploy',
    hosts: [
      { user: 'deploy', hasSudo: true, before: OWN_NODE },
      { user: 'deploy', installed: 'node', before: WITH_PASSWORD },
      { user: 'deploy', installed: 'node', before: WITH_PASSWORD, sshdOptions: ['PubkeyAuthentication no'] },
    ],
  })
  const patient = ['--ssh-timeout', '3m', '--hook-timeout', '3m']
  const all = ['--ssh', 'hosts.txt', '--password-file', 'password', ...patient]
  const send = async (code: number, ...args: string[]) => receiptsOf(await hosts.polycast('send', ...args, '--json'), code)
  const onAll = (script: string): Promise<string[]> => Promise.all([1, 2, 3].map((host) => hosts.must(host, script)))
  const thrice = (text: string): string[] => [text, text, text]
  writeFileSync(path.join(hosts.directory, 'password'), `\uFEFF${PASSWORD}\r\n`)
  await hosts.must(0, 'echo wrong >wrong; echo good >app.conf')

  await t.test('a missing or wrong password fails its host, after one try', async () => {
    const args = ['app.conf', '--dest', '/etc/', '--sudo', '--ssh', 'hosts.txt', ...patient]
    const { web1, web2, web3 } = await send(3, ...args)
    assert.deepEqual([web1!.status, web2!.error!.message], ['done', 'sudo has failed on web2: it wants a password.'])
    assert.match(web3!.error!.advice, /--ask-password/)
    const wrong = await send(3, ...args, '--password-file', 'wrong')
    for (const host of ['web2', 'web3']) assert.match(wrong[host]!.error!.message, /does not accept the password/)
    assert.doesNotMatch(wrong['web3']!.error!.advice, /--password-file/)
    assert.equal(hosts.sshdLog(3).match(/Failed password/g)!.length, 1)
    const { web1: stranger } = await send(3, 'app.conf', '--ssh', 'other@web1', '--sudo', '--password-file', 'password', ...patient)
    assert.match(stranger!.error!.message, /^sudo has failed on web1/)
    await hosts.must(1, 'test ! -e /home/other/app.conf')
  })

  await t.test('a password is asked for at a terminal, again after a typo, and is not shown', async () => {
    const command = 'polycast send app.conf --ssh web2,root@web1,deploy@web2:22 --ssh-except root@web1 --dest /etc/ --sudo --ssh-timeout 3m'
    const typing = `mkfifo /tmp/keys; after() { until grep -qs "$1" /tmp/screen; do sleep 0.1; done; }
      { after Password; echo typo; after refused; tail -c +4 password; cat /tmp/keys; } |`
    const screen = await hosts.must(0, `${typing} { script -qefc '${command}' /tmp/screen || echo FAILED; : >/tmp/keys; }`)
    assert.deepEqual([screen.match(/Password for sudo/g)!.length, /ecret|FAILED/.test(screen)], [2, false], screen)
    assert.match(screen, /2 of 2 members have/)
  })

  await t.test('a check that does not name the new file is refused, and so is a second one', async () => {
    for (const checks of [['visudo -c '], ['cat $POLYCAST_PATH', 'ls $POLYCAST_PATH']]) {
      const { code, stderr } = await hosts.polycast('send', 'app.conf', '--ssh', 'web1', ...checks.map((check) => `--check=${check}`))
      assert.deepEqual([code, /must name the new file|takes one value/.test(stderr)], [2, true], stderr)
    }
  })

  for (const way of ['direct', 'relay'])
    await t.test(`${way}: a file that fails its check leaves the old one, and a hook shows its output while it runs`, async () => {
      const args = ['app.conf', '--dest', '/etc/', '--sudo', '--ssh-way', way, '--check', 'grep good "$POLYCAST_PATH"', ...all]
      await onAll('echo old >/etc/app.conf')
      await hosts.must(0, 'echo bad >app.conf; rm -f go')
      for (const { error, sshWay } of Object.values(await send(3, ...args, '--then', 'touch /srv/reloaded')))
        assert.deepEqual([sshWay, error!.message.replace(/-\w+/, '')], [way, 'The hook check exited with 1; /etc/app.conf is unchanged.'])
      assert.deepEqual(await onAll('cat /etc/app.conf; find /etc /srv -name ".polycast*" -o -name reloaded'), thrice('old\n'))

      await hosts.must(0, `echo good ${way} >app.conf`)
      const hook = 'echo as $(id -un); until [ -e /run/shared/go ]; do sleep 0.1; done; printf bye'
      const running = hosts.start(0, ['polycast', 'send', ...args, '--then', hook])
      await until('all hooks have begun', () => running.complained().match(/^web\d \| as root$/gm)?.length === 3)
      await hosts.must(0, `! grep -las "ecre[t]" /proc/[0-9]*/cmdline /proc/[0-9]*/environ | grep -v /$$/; touch go`)
      const { code, stderr } = await running.result
      assert.deepEqual([code, stderr.match(/^web2 \|.*/gm)], [0, [`web2 | good ${way}`, 'web2 | as root', 'web2 | bye']], stderr)
      assert.deepEqual(await onAll('cat /etc/app.conf; stat -c %U /etc/app.conf'), thrice(`good ${way}\nroot\n`))
      assert.equal(await hosts.must(0, 'find /tmp -name "polycast-askpass*"'), '')
    })

  await t.test(variation('a hook that prints goes on after the operator is killed'), async () => {
    const hook =
      'until [ -e /run/shared/gone ]; do echo waiting; sleep 0.1; done; for n in $(seq 20); do seq 999 || exit; sleep 0.1; done; touch /srv/finished'
    const running = hosts.start(0, ['polycast', 'send', 'app.conf', '--ssh', 'web1:/etc/', '--sudo', '--then', hook, ...patient])
    await until('the hook has begun', () => running.complained().includes('web1 | waiting'))
    running.kill('SIGINT')
    await until('the command says that it waits', () => running.complained().includes('a hook that has begun goes on'))
    running.kill('SIGKILL')
    await running.result
    await hosts.must(0, 'touch gone')
    await until(
      'the hook has finished, and nothing is left',
      () => existsSync(hosts.at(1, '/srv/finished')) && hosts.strays(1).length === 0,
    )
  })

  await t.test("root runs nothing from the login user's folders", async () => {
    assert.deepEqual(await onAll('find /srv /home/deploy -name "ran-as-*" -o -name "polycast-*"'), thrice(''))
    const { web1 } = await send(3, 'app.conf', '--ssh', 'web1', '--sudo', '--ssh-cache', '/home/deploy/cache', ...patient)
    assert.match(web1!.error!.message, /other users than root can change \/home\/deploy\/cache/)
  })

  await t.test("sudo's log names the destination and the hook, and its logs of input and output get no key", async () => {
    await hosts.must(2, `echo 'Defaults logfile=/var/log/sudo, loglinelen=0, log_input, log_output, !compress_io' >>/etc/sudoers`)
    await send(0, 'app.conf', '--ssh', 'web2:/etc/', '--sudo', '--ssh-way', 'relay', '--then', 'echo reload', ...all.slice(2))
    assert.match(await hosts.must(2, 'sed -i /log_input/d /etc/sudoers; cat /var/log/sudo'), /dest=\/etc\/ .*then-\w+=echo.+reload/)
    await hosts.must(2, 'grep -rq sealed /var/log/sudo-io; ! grep -rE "BEGIN.*PRIVATE KEY|material" /var/log/sudo-io')
  })

  await t.test(variation('a release migrates on one host before any switches, and its undo does not'), async () => {
    const migrate = 'echo $(hostname) $(cat version) $(cat /run/shared/switched) >>/run/shared/migrated; test ! -e broken'
    const args = [
      'site',
      '--dest',
      '/srv/site',
      '--release',
      '--once',
      migrate,
      '--then',
      'hostname >>/run/shared/switched',
      '--sudo',
      ...all,
    ]
    for (const version of ['v1', 'v2']) {
      await hosts.must(0, `mkdir -p site; echo ${version} >site/version; : >switched`)
      await send(0, ...args, '--id', version)
    }
    await hosts.must(0, 'echo v3 >site/version; touch site/broken; : >switched')
    await send(3, ...args)
    assert.deepEqual(await onAll('cat /srv/site/current/version'), thrice('v2\n'))
    const undone = await hosts.polycast('undo', '/srv/site', '--to-release', 'v1', '--sudo', ...all)
    assert.equal(undone.code, 0, undone.stderr)
    assert.deepEqual(await onAll('cat /srv/site/current/version'), thrice('v1\n'))
    assert.equal(await hosts.must(0, 'cat migrated; wc -l <switched'), 'web1 v1\nweb1 v2\nweb1 v3\n3\n')
  })

  await t.test(variation('several sources land in the destination as another user, and its other files stay'), async () => {
    await hosts.must(
      0,
      `mkdir -p dist/css; echo a >'dist/a [1]?.js'; echo b >dist/css/b; echo key >dist/css/key; echo key >dist/css/.polycastignore; echo x >dist/.x`,
    )
    await hosts.must(1, 'install -d -o other -m 750 /srv/www; echo mine >/srv/www/mine')
    const listing = 'cd /srv/www; stat -c "%U %a" .; find . -type f ! -name ".polycast*" -printf "%P %u\\n" | sort'
    const flags = ['--sudo-user', 'other', '--delete', '--ssh-timeout', '3m']
    await hosts.must(0, `polycast send dist/* web1:/srv/www/ ${flags.join(' ')}`)
    assert.equal(await hosts.must(1, listing), 'other 750\na [1]?.js other\ncss/b other\nmine root\n')
    await send(0, 'app.conf', 'site/vers*', '--ssh', 'web1:/srv/www', ...flags)
    assert.equal(await hosts.must(1, listing), 'other 750\na [1]?.js other\napp.conf other\ncss/b other\nmine root\nversion other\n')
    await send(0, 'app.conf', 'wrong', '--ssh', 'web1', '--ssh-timeout', '3m')
    assert.equal(await hosts.must(1, 'ls /home/deploy'), 'app.conf\nnode\nwrong\n')
    assert.equal((await send(3, 'app.conf', 'wrong', '--ssh', 'web2:/', '--ssh-timeout', '3m'))['web2']!.error!.code, 'dest-is-root')
    assert.equal(await hosts.must(0, 'find /var/tmp -name "polycast-sources*"'), '')
  })

  await t.test(variation('a migration goes on after Ctrl-C, and the host does not switch'), async () => {
    const hook = 'echo waiting; until [ -e /run/shared/migrate ]; do sleep 0.1; done; touch ~/migrated'
    await hosts.must(0, 'mkdir migrating; echo 1 >migrating/index')
    const running = hosts.start(0, ['polycast', 'send', 'migrating', '--ssh', 'web1', '--release', '--once', hook, ...patient])
    await until('the hook has begun', () => running.complained().includes('web1 | waiting'))
    running.kill('SIGINT')
    await until('the command says that it waits', () => running.complained().includes('Waiting for the hook of web1'))
    await hosts.must(0, 'touch migrate')
    assert.equal((await running.result).code, 130)
    const exists = (name: string): boolean => existsSync(hosts.at(1, `/home/deploy/${name}`))
    assert.deepEqual([exists('migrated'), exists('migrating/current')], [true, false])
  })
})
