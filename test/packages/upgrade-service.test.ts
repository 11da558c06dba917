/** `polycast upgrade` under a real systemd, whose unit lets the agent write only its data directory. */
import assert from 'node:assert/strict'
import path from 'node:path'
import { after, test } from 'node:test'
import { version } from '#src/cli/package-version.js'
import { alter } from '../install/testing/altered-executables.ts'
import { BuiltPackages } from '../install/testing/built-packages.ts'
import { EmptyDebian, ON_DEBIAN } from '../install/testing/empty-debian.ts'
import { until } from '../testing/cluster.ts'

const VERSION = version()
const [BROKEN, NEXT] = ['8', '9'].map((major) => major + VERSION.slice(1)) as [string, string]

const built = new BuiltPackages()
after(() => built.remove())

test(
  'a service behind a seed upgrades itself, and rolls back early and late crashes, a build that cannot connect, and a kill',
  ON_DEBIAN,
  async (t) => {
    const { file } = await built.executable(VERSION)
    const [crashing, late, stranded, next] = [
      await alter(file, VERSION, BROKEN, 'crashes'),
      await alter(file, VERSION, BROKEN, 'crashes-late'),
      await alter(file, VERSION, BROKEN, 'cannot-connect'),
      await alter(file, VERSION, NEXT),
    ].map((one) => `/mnt/${path.basename(one)}`)
    const machine = await EmptyDebian.boot(t, built.out)
    if (machine === undefined) return
    const show = async (property: string): Promise<string> => (await machine.must(`systemctl show --value -p ${property} polycast`)).trim()
    const runs = async (wanted: string): Promise<boolean> => (await machine.run('polycast status --json')).stdout.includes(`"${wanted}"`)
    const atSeed = 'POLYCAST_API=http://127.0.0.1:8948 polycast'
    await machine.must(`install /mnt/${path.basename(file)} /usr/local/bin/polycast
    printf 'data: /root/hq\\ngossip-port: 8946\\nswarm-port: 8947\\nhttp-port: 8948\\nmirror: ""\\n' > /root/hq.yaml
    polycast up --new --name hq --config /root/hq.yaml
    eval "$(${atSeed} token create 2>&1 | grep -o 'echo .*') --service --outbound --allow-upgrades"`)
    const pid = await show('MainPID')
    const upgrade = async (words: string): Promise<string> => (await machine.run(`${atSeed} upgrade ${words} --to m`)).stdout

    assert.match(await upgrade(crashing!), /^m: failed .* exited with \d+ before it reached a seed/m)
    assert.match(await upgrade(`${stranded} --trial 8s`), /^m: failed .* reached no seed within 8/m)
    assert.match(await upgrade(late!), /^m: failed .* exited with 70 .* into its trial/m)
    assert.deepEqual([await show('MainPID'), await runs(VERSION)], [pid, true])

    const interrupted = upgrade(stranded!)
    await until('the new agent is on trial', () => runs(BROKEN))
    await machine.must('systemctl kill --signal=KILL polycast')
    assert.match(await interrupted, /^m: failed .* was interrupted during its trial/m)

    // Reloads arrive throughout, also in the moment in which the program changes.
    await machine.must(`systemd-run --unit reloads sh -c 'while :; do systemctl reload polycast; sleep 0.02; done'`)
    assert.match(await upgrade(`${next} --trial 20s`), new RegExp(`^m: done {2}runs ${NEXT}$`, 'm'))
    await machine.must('systemctl stop reloads')
    await until('the last reload is over', async () => (await show('ActiveState')) !== 'reloading')
    assert.equal(await show('ActiveState'), 'active')
    // The unit has Type=notify, so the restart returns only if the upgraded program has reported that it is ready.
    await machine.must('systemctl restart polycast')
    assert.ok(await runs(NEXT))

    const restarted = await show('MainPID')
    assert.match(await upgrade(`${late} --downgrade --trial 5s`), /^m: done/m)
    assert.equal(await show('MainPID'), restarted)
    const isTold = async (): Promise<boolean> =>
      /^m: failed .* crashed 3 times in a row/m.test((await machine.run(`${atSeed} deliveries show`)).stdout)
    await until('the seed is told that the program was given up', isTold)
    assert.ok(await runs(NEXT))
    assert.match(await machine.must('polycast down'), /The service polycast has stopped/)
  },
)
