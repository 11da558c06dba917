/** Several sources are the same as one `send` for each of them, with agents and by both ways of `--ssh`. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { Random } from '#src/core/lib/random.js'
import { variation } from '#src/core/lib/testing/sampling.js'
import { BareHosts } from '../testing/bare-hosts.ts'
import { Cluster, runCli, until, type Agent, type CliResult } from '../testing/cluster.ts'

const NAMES = ['a', 'b c', 'd[1]', '.e']
const TOOLS = ['node', 'sha256sum', 'stat', 'readlink', 'touch', 'chown', 'chgrp', 'sync', 'grep', 'tar', 'cp']
const NOBODY = '65534'
const LONG_AGO_S = 1_000_000_000
const SEEDS = 3
const STEPS = 2

interface Placing {
  mode?: string
  owner?: string
  group?: string
  times?: true
  delete?: true
}

function write(file: string, text: string, mode = 0o644): void {
  fs.mkdirSync(path.dirname(file), { recursive: true })
  fs.writeFileSync(file, text)
  fs.chmodSync(file, mode)
}

/** Writes a source anew. Its name decides whether it is a file or a directory, and chance whether it is reached through a link. */
function makeSource(at: string, random: Random): void {
  const real = random.below(3) === 0 ? `${at}.real` : at
  for (const old of [at, real]) fs.rmSync(old, { recursive: true, force: true })
  const isFile = NAMES.indexOf(path.basename(at)) % 2 === 0
  const files = isFile ? [''] : random.shuffle(['x', 'y', 'sub/z']).slice(0, 2)
  for (const file of files) write(path.join(real, file), `text ${random.below(3)}`, random.pick([0o644, 0o600, 0o755]))
  if (!isFile) {
    fs.symlinkSync(files[0]!, path.join(real, 'link'))
    fs.chmodSync(real, random.pick([0o755, 0o750, 0o700]))
  }
  if (real !== at) fs.symlinkSync(path.basename(real), at)
}

/** A line for each entry, beginning with the directory itself. */
function linesOf(top: string, hasTimes: boolean, below = ''): string[] {
  const full = path.join(top, below)
  const stats = fs.lstatSync(full)
  const data = stats.isFile() ? fs.readFileSync(full, 'utf8') : stats.isSymbolicLink() ? fs.readlinkSync(full) : ''
  const time = below === '' ? stats.mtimeMs / 1000 <= LONG_AGO_S : hasTimes && stats.isFile() && Math.floor(stats.mtimeMs / 1000)
  const names = stats.isDirectory() ? fs.readdirSync(full).toSorted() : []
  const line = `/${below} ${stats.mode.toString(8)} ${stats.uid}:${stats.gid} ${time} ${data}`
  return [line, ...names.flatMap((name) => linesOf(top, hasTimes, path.join(below, name)))]
}

/** Random sources may be empty, and come from another directory each time. */
const AT_RANDOM = ['source-empty', 'other-source', 'delete-removes-most', 'link-dangles'] as const

function placingOf(random: Random, hasTimes: boolean): Placing {
  const isOwned = random.below(2) === 0 && process.getuid!() === 0
  return {
    ...(random.below(2) === 0 && { mode: random.pick(['0600', '0664']) }),
    ...(isOwned && { owner: NOBODY, group: NOBODY }),
    ...(hasTimes && { times: true }),
    ...(random.below(3) === 0 && { delete: true }),
  }
}

test('several sources', async (t) => {
  const cluster = await Cluster.open(t)
  const [sender, member] = (await cluster.startAll(['sender', 'member'])) as [Agent, Agent]
  const hosts = new BareHosts(t)
  hosts.add('web1', { tools: TOOLS, fakes: { id: `exec /usr/bin/id "$@"` } })
  const ssh = ['--ssh', 'web1', '--ssh-command', hosts.sshCommand, '--ssh-cache', '.cache', '--ssh-way']
  const ways: Record<string, { at: (dest: string) => string; send: (...args: string[]) => Promise<CliResult> }> = {
    agent: { at: (dest) => member.received(dest), send: (...args) => sender.cli('send', ...args, '--to', 'member') },
    upload: { at: (dest) => member.received(dest), send: (...args) => sender.cli('send', ...args, '--to', 'member', '--upload') },
    direct: { at: (dest) => hosts.at('web1', dest), send: (...args) => runCli('send', ...args, ...ssh, 'direct') },
    relay: { at: (dest) => hosts.at('web1', dest), send: (...args) => runCli('send', ...args, ...ssh, 'relay') },
  }
  const sendAlone = async (source: string, dest: string, { delete: deletes, ...placing }: Placing): Promise<void> => {
    const order = { selector: 'name=member', dest, createDirectories: true, allow: AT_RANDOM }
    const whole = { ...order, placing: { ...placing, ...(deletes && fs.statSync(source).isDirectory() && { delete: true }) } }
    assert.equal((await sender.send(source, whole)).state, 'done')
  }

  const first = Number(process.env['TEST_SEED'] ?? 0)
  for (let seed = first; seed < first + SEEDS; seed++)
    await t.test(variation(`each way ends as one send for each source does, with the seed ${seed}`), async () => {
      const random = new Random(`several ${seed}`)
      const parents = ['one', 'two'].map((name) => path.join(cluster.directory, `sources-${seed}`, name))
      for (const parent of parents) write(path.join(parent, 'unnamed'), 'never sent')
      const [alone, hasTimes] = [`alone-${seed}`, random.below(2) === 0]
      // The destination is new, a delivered directory, or the machine's own.
      if (seed % 3 === 1) {
        const site = path.dirname(await cluster.file(`site-${seed}/index`, Buffer.from('index')))
        fs.chmodSync(site, 0o750)
        await sendAlone(site, alone, { times: true })
        for (const [name, way] of Object.entries(ways)) assert.equal((await way.send(site, '--times', '--dest', `${name}-${seed}`)).code, 0)
      }
      const dests = [member.received(alone), ...Object.entries(ways).map(([name, way]) => way.at(`${name}-${seed}`))]
      for (let step = 0; step < STEPS; step++) {
        const homes = random.below(2) === 0 ? parents : parents.slice(0, 1)
        const names = random.shuffle([...NAMES]).slice(random.below(3))
        const sources = names.map((name) => path.join(random.pick(homes), name))
        for (const source of sources) makeSource(source, random)
        for (const parent of parents) fs.chmodSync(parent, random.pick([0o1777, 0o700, 0o775]))
        for (const parent of parents) fs.utimesSync(parent, LONG_AGO_S, LONG_AGO_S)
        const own = [`own-${step}`, `${random.pick([NAMES[1]!, NAMES[3]!])}/own-${step}`].slice(0, step > 0 ? 2 : Number(seed % 3 === 2))
        for (const dest of dests)
          for (const file of own.filter((one) => !one.includes('/') || fs.existsSync(path.join(dest, path.dirname(one))))) {
            write(path.join(dest, file), 'own')
            fs.utimesSync(path.join(dest, file), LONG_AGO_S, LONG_AGO_S)
          }
        const placing = placingOf(random, hasTimes)
        const flags = Object.entries(placing).flatMap(([flag, value]) => (value === true ? [`--${flag}`] : [`--${flag}`, String(value)]))
        for (const source of sources) await sendAlone(source, `${alone}/`, placing)
        for (const [name, way] of Object.entries(ways)) {
          const about = `${name}, step ${step}: ${[...names, ...flags].join(' ')}`
          const { code, stdout, stderr } = await way.send(...sources, '--dest', `${name}-${seed}/`, ...flags, '--allow', AT_RANDOM.join())
          assert.equal(code, 0, `${about}\n${stdout}${stderr}`)
          assert.deepEqual(linesOf(way.at(`${name}-${seed}`), hasTimes), linesOf(member.received(alone), hasTimes), about)
        }
      }
    })

  const open = path.join(cluster.directory, 'open')
  const [conf, jar] = ['app.conf', 'app.jar'].map((name) => path.join(open, name)) as [string, string]
  write(conf, 'conf')
  write(path.join(open, 'app-1.jar'), 'jar 1')
  fs.symlinkSync('app-1.jar', jar)
  fs.chmodSync(open, 0o1777)
  const modeOf = (dest: string): number => fs.statSync(member.received(dest)).mode & 0o7777

  await t.test(
    'a directory that is sent now alone and now among others loses its old files each time, and keeps the own ones',
    async () => {
      const site = path.join(open, 'changing')
      for (const [name, way] of Object.entries(ways)) {
        const [dest, own] = [`forms-${name}`, way.at(`forms-${name}/changing/own`)]
        write(own, 'own')
        for (const [version, others] of [[], [conf], [], [conf]].entries()) {
          fs.rmSync(site, { recursive: true, force: true })
          for (const file of ['same', `v${version}/file`]) write(path.join(site, file), 'text')
          assert.equal((await way.send(site, ...others, '--dest', `${dest}/`)).code, 0)
          assert.deepEqual(fs.readdirSync(path.dirname(own)).toSorted(), ['own', 'same', `v${version}`], name)
          if (version === 2) assert.equal((await way.send(conf, jar, '--dest', `${dest}/`)).code, 0)
        }
      }
    },
  )

  await t.test(variation('a release of them has a folder like that of a single file, whatever directory they lie in'), async () => {
    assert.equal((await ways['agent']!.send(conf, jar, '--dest', 'app', '--release')).code, 0)
    assert.deepEqual([modeOf('app/current'), fs.readFileSync(member.received('app/current/app.jar'), 'utf8')], [0o755, 'jar 1'])
  })

  await t.test(variation('a dry run does not foresee that their destination is opened'), async () => {
    const site = path.dirname(await cluster.file('closed/index', Buffer.from('index')))
    fs.chmodSync(site, 0o700)
    await sendAlone(site, 'closed', {})
    const { code, stdout } = await ways['agent']!.send(conf, jar, '--dest', 'closed/', '--mode', '0644', '--dry-run', '--json')
    assert.deepEqual([code, stdout.includes('"app.jar"'), stdout.includes('"opened"')], [0, true, false])
  })

  await t.test('with --delete a file does not take the place of a directory of the machine', async () => {
    write(member.received('kept/app.conf/own'), 'own')
    const { stdout } = await ways['agent']!.send(conf, jar, '--dest', 'kept/', '--delete')
    assert.match(stdout, /dest-exists-as-directory/)
    assert.ok(fs.existsSync(member.received('kept/app.conf/own')))
  })

  await t.test('with --delete a directory does not take the releases under its name, and other releases do not hinder it', async () => {
    const [app, other] = ['app', 'other'].map((name) => path.join(open, name)) as [string, string]
    for (const directory of [app, other]) write(path.join(directory, 'index'), 'index')
    for (const way of [ways['agent']!, ways['direct']!]) {
      assert.equal((await way.send(app, '--dest', 'srv/app', '--mkdir', '--release')).code, 0)
      assert.match((await way.send(conf, app, '--dest', 'srv/', '--delete')).stdout, /dest-has-releases/)
      assert.equal((await way.send(conf, other, '--dest', 'srv/', '--delete')).code, 0)
      assert.ok(fs.existsSync(way.at('srv/app/current/index')))
    }
  })

  await t.test(variation('they go beside releases without --force, unless one of them would need it alone'), async () => {
    const [app, releases] = ['app', 'releases'].map((name) => path.join(open, name)) as [string, string]
    for (const directory of [app, releases]) write(path.join(directory, 'index'), 'index')
    for (const way of [ways['agent']!, ways['direct']!]) {
      assert.equal((await way.send(app, '--dest', 'beside', '--release')).code, 0)
      const { code, stdout } = await way.send(conf, jar, '--dest', 'beside/', '--delete')
      assert.equal(code, 0, stdout)
      assert.match((await way.send(conf, releases, '--dest', 'beside/', '--delete')).stdout, /dest-has-releases/)
      assert.ok(fs.existsSync(way.at('beside/current/index')) && fs.existsSync(way.at('beside/app.conf')))
    }
  })

  await t.test('they may go into a root, which keeps its mode, its owner and its other entries', async () => {
    const [root, site] = [member.received(''), path.join(open, 'site')]
    write(path.join(site, 'index'), 'index')
    for (const file of ['own', 'site/own']) write(path.join(root, file), 'own')
    fs.chmodSync(root, 0o751)
    const before = linesOf(root, false)[0]
    for (const flags of [['--dry-run'], [], ['--upload'], ['--dest', `${root}/`, '--delete', '--mode', '0600', '--times']]) {
      const { code, stdout, stderr } = await ways['agent']!.send(conf, site, ...flags)
      assert.equal(code, 0, stdout + stderr)
    }
    assert.equal(linesOf(root, false)[0], before)
    assert.deepEqual([modeOf('app.conf'), modeOf('own'), fs.readdirSync(member.received('site'))], [0o600, 0o644, ['index']])
  })

  await t.test("the machine's link in the place of a source is followed, as at the destination of a single one", async () => {
    write(member.received('linked/real.conf'), 'old')
    fs.symlinkSync('real.conf', member.received('linked/app.conf'))
    assert.equal((await ways['agent']!.send(conf, jar, '--dest', 'linked/')).code, 0)
    assert.equal(fs.readFileSync(member.received('linked/real.conf'), 'utf8'), 'conf')
  })

  await t.test(variation('a standing order replaces an older one in the same directory only if it has all of its names'), async () => {
    const stand = async (...names: string[]): Promise<string> => {
      const sources = names.map((name) => path.join(open, name))
      for (const source of sources) write(source, 'text')
      const id = `standing-${names.length}-${names[1]![0]}`
      const { code, stdout, stderr } = await ways['agent']!.send(...sources, '--dest', 'standing/', '--standing', '--id', id)
      assert.equal(code, 0, stdout + stderr)
      return id
    }
    const stands = async (id: string): Promise<boolean> => (await sender.delivery(id)).state !== 'cancelled'
    const older = await stand('a', 'b c?')
    const other = await stand('a', 'd')
    assert.ok(await stands(older))
    await stand('a', 'b c?', 'e')
    await until('the older order has ended', async () => !(await stands(older)))
    assert.ok(await stands(other))
  })

  await t.test('a watch follows a link among them, and members keep a source that goes missing', async (inner) => {
    const watch = sender.startCli('send', conf, jar, '--to', 'member', '--dest', 'watched/', '--watch', '--pause', '100ms')
    inner.after(() => watch.kill('SIGKILL'))
    const got = member.received('watched/app.jar')
    await until('the first version has arrived', () => fs.existsSync(got))
    fs.rmSync(conf)
    write(path.join(open, 'app-1.jar'), 'jar 2')
    await until('the second version has arrived', () => fs.readFileSync(got, 'utf8') === 'jar 2')
    assert.deepEqual([modeOf('watched'), fs.readdirSync(member.received('watched')).includes('app.conf')], [0o755, true])
  })
})
