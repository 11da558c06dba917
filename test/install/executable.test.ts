/** The executable, as an operator uses it: over ssh, and as a service. test/packages has its upgrade, and the other packages. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import { after, test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { BareHosts } from '../testing/bare-hosts.ts'
import { MAIN } from '../testing/cluster.ts'
import { assertShows, blocksOf, SERVICE_LINE } from '../testing/manual-pages.ts'
import { BuiltPackages } from './testing/built-packages.ts'
import { EmptyDebian, ON_DEBIAN } from './testing/empty-debian.ts'
import { ROOT, VERSION } from './testing/versions.ts'

const ON_LINUX = { skip: process.platform !== 'linux' && 'NOT RUN: executables are built on Linux' }

const built = new BuiltPackages()
after(() => built.remove())

test(
  variation('over ssh, a host without Node gets the executable, also by --ssh-program, and one with Node only the app'),
  ON_LINUX,
  async (t) => {
    const [hosts, { file }] = [new BareHosts(t), await built.executable(VERSION)]
    // These hosts have no gzip, so the test spends no time on compressing the executable.
    await hosts.deliver(file, [hosts.add('bare', { tools: ['sha256sum'] }), hosts.add('node', { tools: ['node'] })])
    await hosts.deliver(MAIN, [hosts.add('given', { tools: ['sha256sum'] })], '--ssh-program', file)
    assert.deepEqual(
      ['bare', 'node', 'given'].map((name) => hosts.cached(name).join()),
      ['polycast,version', 'app,version', 'polycast,version'],
    )
  },
)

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
