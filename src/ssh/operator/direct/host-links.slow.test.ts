/** Root and the links of other users. An agent and a host's shell go by the same rules, so each case runs on both. */
import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import * as fs from 'node:fs'
import { dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { wordedFailure } from '../../../system/output-failure.ts'
import { resolveDestination } from '../../../agent/deliveries/orders/receiving/destination.ts'
import { writeOutput } from '../../../outputs/output.ts'
import type { Placing } from '../../../outputs/placing.ts'
import { SampleHost, treeOf } from '../../../outputs/testing/sample-source.ts'
import { LocalHost, NOBODY, skipWithout } from './testing/local-host.ts'

const USER = 4321
const REFUSED = { code: 'dest-not-writable', message: /user 4321.*which is not that user's/ }

/** A machine on which `etc` is root's, and `user` belongs to another user. */
class Scene {
  readonly at: (...names: string[]) => string
  readonly #host: LocalHost
  readonly #isAgent: boolean

  constructor(t: TestContext, way: 'agent' | 'gnu' | 'busybox') {
    this.#isAgent = way === 'agent'
    this.#host = new LocalHost(t, way === 'agent' ? 'gnu' : way)
    this.at = (...names) => this.#host.at(...names)
    for (const folder of ['etc/sub', 'user/own']) fs.mkdirSync(this.at(folder), { recursive: true })
    fs.writeFileSync(this.at('etc/index'), 'root')
    this.give('user')
  }

  give(path: string): void {
    execFileSync('chown', ['-R', String(USER), this.at(path)])
  }

  link(path: string, target: string, uid: number = USER): void {
    fs.rmSync(this.at(path), { recursive: true, force: true })
    fs.symlinkSync(this.at(target), this.at(path))
    if (uid !== 0) fs.lchownSync(this.at(path), uid, uid)
  }

  async send(dest: string, text: string, placing: Placing = {}): Promise<void> {
    const files = { index: text, 'sub/page': text }
    if (this.#isAgent) {
      const path = await resolveDestination(['/'], { dest: this.at(dest), name: 'site', createDirectories: true })
      const writing = writeOutput(treeOf(files), path, { overwrite: true, roots: ['/'], placing }, new SampleHost(this.at('records')))
      await writing.catch((error: unknown) => Promise.reject(wordedFailure(error, path)))
      return
    }
    for (const name of Object.keys(files)) {
      const path = join(this.#host.sources, 'site', name)
      fs.mkdirSync(dirname(path), { recursive: true })
      fs.writeFileSync(path, text)
    }
    await this.#host.send('site', dest, { placing, createDirectories: true })
  }

  read(path: string): string {
    return fs.readFileSync(this.at(path), 'utf8')
  }

  assertUntouched(): void {
    assert.deepEqual(fs.readdirSync(this.at('etc'), { recursive: true, encoding: 'utf8' }).toSorted(), ['index', 'sub'])
    assert.deepEqual([this.read('etc/index'), fs.statSync(this.at('etc/index')).uid], ['root', 0])
  }
}

for (const way of ['agent', 'gnu', 'busybox'] as const) {
  const options = { skip: (process.getuid!() !== 0 && 'NOT RUN: it needs root') || (way !== 'agent' && skipWithout(way)) }

  test(`${way}: a user's link to root's files is refused at every step of a path, also in a chain`, options, async (t) => {
    const scene = new Scene(t, way)
    scene.link('user/site', 'etc')
    scene.link('user/dangling', 'etc/new')
    scene.link('of-root', 'user/site', 0)
    scene.link('to-etc', 'etc', 0)
    scene.link('user/by-root', 'to-etc')
    for (const dest of ['user/site', 'user/site/sub', 'user/site/new/deep', 'user/dangling', 'of-root', 'user/by-root'])
      await assert.rejects(scene.send(dest, 'new', { delete: true }), REFUSED, dest)
    scene.assertUntouched()
  })

  test(`${way}: a user's link to that user's directory is followed, and so are the links that root has made`, options, async (t) => {
    const scene = new Scene(t, way)
    scene.link('www', 'user/own')
    scene.link('user/of-root', 'etc', 0)
    for (const text of ['one', 'two!']) for (const dest of ['www', 'www/below', 'user/of-root']) await scene.send(dest, text)
    for (const path of ['user/own/index', 'user/own/below/index', 'etc/index']) assert.equal(scene.read(path), 'two!')
  })

  test(`${way}: a link of root's that was moved in a user's directory counts as that user's`, options, async (t) => {
    const scene = new Scene(t, way)
    scene.link('user/logs', 'etc', 0)
    fs.lutimesSync(scene.at('user/logs'), 1e9, 1e9)
    fs.renameSync(scene.at('user/logs'), scene.at('user/site'))
    await assert.rejects(scene.send('user/site', 'new'), REFUSED)
    scene.assertUntouched()
  })

  test(`${way}: inside a delivered directory, a user's links to root's files are replaced`, options, async (t) => {
    const scene = new Scene(t, way)
    for (const [round, target] of ['etc/index', 'etc/new', 'etc', 'user/site/index'].entries()) {
      await scene.send('user/site', 'old', { owner: String(USER) })
      scene.link('user/site/index', target)
      scene.link('user/site/sub', 'etc/sub')
      await scene.send('user/site', `new ${round}`, { owner: String(USER) })
      assert.deepEqual([scene.read('user/site/index'), scene.read('user/site/sub/page')], [`new ${round}`, `new ${round}`])
      scene.assertUntouched()
    }
  })

  test(`${way}: in a sticky directory, a delivered directory may be given away, but not be made again by a user`, options, async (t) => {
    const scene = new Scene(t, way)
    fs.mkdirSync(scene.at('tmp'))
    fs.chmodSync(scene.at('tmp'), 0o1777)
    await scene.send('tmp/app', 'one')
    scene.give('tmp/app')
    await scene.send('tmp/app', 'two!')
    assert.equal(scene.read('tmp/app/index'), 'two!')
    fs.renameSync(scene.at('tmp/app'), scene.at('tmp/old'))
    execFileSync('cp', ['-a', scene.at('tmp/old'), scene.at('tmp/app')])
    await assert.rejects(scene.send('tmp/app', 'secret'), { message: /other users can create names/ })
  })
}

const AS_ROOT = { skip: (process.getuid!() !== 0 && 'NOT RUN: it needs root') || skipWithout('gnu') }

test("root's shell has a race only if it changes something, and another user can change a directory that it uses", AS_ROOT, async (t) => {
  const host = new LocalHost(t)
  fs.mkdirSync(join(host.sources, 'site/sub'), { recursive: true })
  let version = ''
  const raceAt = async (dest: string, placing: Placing = {}, isChanged: boolean = true): Promise<string> => {
    let race = 'none'
    if (isChanged) fs.writeFileSync(join(host.sources, 'site/sub/page'), (version += 'x'))
    await host.send('site', dest, { placing, createDirectories: true, watch: { avoidsRace: async (reason) => (race = reason) !== '' } })
    return race
  }
  assert.equal(await raceAt('given', { owner: String(USER) }), 'none', 'new directories are given away in a private stage')
  assert.equal(await raceAt('given', { owner: String(USER) }, false), 'none')
  assert.match(await raceAt('given'), /^the user 4321 can change .*given /)
  assert.match(await raceAt('given/below'), /^the user 4321 can change .*given /)
  assert.match(await raceAt('timed', { owner: String(USER), times: true }), /^the user 4321 can change .*timed /)
  assert.equal(await raceAt('own'), 'none')
  fs.chmodSync(host.at('own/sub'), 0o775)
  assert.equal(await raceAt('own'), 'none', "the group is root's")
  fs.chownSync(host.at('own/sub'), 0, USER)
  assert.match(await raceAt('own'), /^the group 4321 can change .*own\/sub /)
  fs.mkdirSync(host.at('tmp'))
  fs.chmodSync(host.at('tmp'), 0o1777)
  assert.equal(await raceAt('tmp/site'), 'none')
  assert.match(await raceAt('tmp/missing/site'), /^all users can change .*tmp /)
  await raceAt('listed')
  if (spawnSync('setfacl', ['-m', `u:${USER}:rwx`, host.at('listed')]).status !== 0) return t.diagnostic('NOT RUN: setfacl has failed')
  assert.match(await raceAt('listed'), /^an access control list .*listed /)
})

test('a shell refuses to change a release in place, and to cost a program its capabilities', AS_ROOT, async (t) => {
  const host = new LocalHost(t, 'gnu', NOBODY)
  fs.mkdirSync(host.at('app/releases/1'), { recursive: true })
  fs.writeFileSync(host.at('app/.polycast-releases.json'), '')
  fs.symlinkSync('releases/1', host.at('app/current'))
  fs.writeFileSync(host.at('app/current/server'), 'one', { mode: 0o755 })
  execFileSync('chown', ['-R', `${NOBODY}:${NOBODY}`, host.at('app')])
  host.fake('getcap', 'echo "$1 cap_net_bind_service=ep"')
  fs.writeFileSync(join(host.sources, 'server'), 'two!')
  await assert.rejects(host.send('server', 'app/current/'), { code: 'dest-has-releases' })
  await assert.rejects(host.send('server', 'app/current/', { allow: ['dest-has-releases'] }), /server would lack its capabilities/)
})
