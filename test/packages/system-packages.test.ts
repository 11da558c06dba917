/** The deb and the rpm under a real systemd, as an operator uses them: install, deliver, upgrade during a transfer, remove. */
import assert from 'node:assert/strict'
import { existsSync, readFileSync, statSync } from 'node:fs'
import path from 'node:path'
import { after, test, type TestContext } from 'node:test'
import { Cluster, until, type Agent } from '../testing/cluster.ts'
import { needs } from '../testing/shell.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { EmptyDebian, firstMachine, ON_DEBIAN } from '../install/testing/empty-debian.ts'
import { ReleaseExample } from './testing/release-example.ts'
import { succeed } from '../install/testing/sender.ts'
import { NEXT_VERSION, VERSION } from '../install/testing/versions.ts'

const WITH_RPM = { skip: ON_DEBIAN.skip || needs('rpmbuild').skip }

const built = new BuiltPackages()
after(() => built.remove())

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
  assert.equal(await machine.must(`stat -c "%U %G %a" ${configuration}`), 'root polycast 640\n')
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
  assert.equal(await machine.must(`stat -c "%U %G %a" ${configuration}`), 'root polycast 640\n')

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
