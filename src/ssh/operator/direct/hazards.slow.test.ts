/** The hazards of a plan, and the everyday jobs beside them. Each case runs as an agent and on the direct way, with a dry run before it. */
import assert from 'node:assert/strict'
import * as fs from 'node:fs'
import { basename, dirname, join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { asPolycastError } from '../../../system/errors.ts'
import { wordedFailure } from '../../../system/output-failure.ts'
import type { SendOrder } from '../../../agent/deliveries/orders/order-requests.ts'
import { placingWithSource } from '../../../agent/deliveries/orders/sending/source-terms.ts'
import { wantedPath } from '../../../agent/deliveries/orders/receiving/wanted-path.ts'
import { EVERY_ENTRY } from '../../../core/delivery/source-names.ts'
import { formatLine, formatRecord, parseRecord, recordNameOf } from '../../../outputs/delivered.ts'
import { writeOutput } from '../../../outputs/output.ts'
import { HISTORY } from '../../../outputs/release-links.ts'
import { asNobody } from '../../../outputs/testing/as-nobody.ts'
import { previewOf, SampleHost, SampleSource, treeOf } from '../../../outputs/testing/sample-source.ts'
import { NeedsAgent } from './needs-agent.ts'
import { LocalHost, NOBODY, skipWithout } from './testing/local-host.ts'

type Files = Readonly<Record<string, string | { target: string } | { directory: number } | { mode: number; text: string }>>
type Wish = Pick<SendOrder, 'placing' | 'allow' | 'exclude'> & {
  readonly isSeveral?: true
  readonly isCleaning?: true
  /** The mode of the source's own directory. */
  readonly top?: number
}

const skip = skipWithout('gnu')
const skipUnlessRoot = skip || (process.getuid!() !== 0 && 'NOT RUN: it needs root')
const SITE = { 'index.html': 'v1', 'cart.php': 'v1', 'pay.php': 'v1', 'js/app.js': 'v1' }
const DELETING = { placing: { delete: true } }

/** A machine that gets its deliveries in one way. */
class Machine {
  readonly host: LocalHost
  /** The text of the last refusal. */
  said = ''
  readonly #isDirect: boolean

  constructor(t: TestContext, isDirect: boolean) {
    this.host = new LocalHost(t)
    this.#isDirect = isDirect
    fs.mkdirSync(this.host.records, { recursive: true, mode: 0o700 })
    fs.mkdirSync(this.host.at('srv'))
  }

  has(files: Files): void {
    lay(this.host.at('srv'), files)
  }

  names(directory: string): string[] {
    return fs.readdirSync(this.host.at('srv', directory)).toSorted()
  }

  modeOf(path: string): string {
    return (fs.statSync(this.host.at('srv', path)).mode & 0o7777).toString(8)
  }

  /** Returns `done` or the code of the refusal. A dry run has to say the same, and a refusal has to change nothing. */
  async send(typed: string, files: Files | string, dest: string, wish: Wish = {}): Promise<string> {
    const source = join(this.host.sources, typed.replace(/\/$/, ''))
    fs.rmSync(source, { recursive: true, force: true })
    lay(dirname(source), { [basename(source)]: typeof files === 'string' ? files : { directory: wish.top ?? 0o755 } })
    if (typeof files !== 'string') lay(source, files)
    const before = this.#state()
    const run = (isDryRun: boolean): Promise<string> =>
      this.#run(typed, files, `srv/${dest}`, wish, isDryRun).catch((error: unknown) => {
        this.said = `${asPolycastError(error).message} ${asPolycastError(error).advice}`
        return asPolycastError(error).code
      })
    const [foreseen, outcome] = [await run(true), await run(false)]
    assert.equal(foreseen, outcome)
    if (outcome !== 'done') assert.deepEqual(this.#state(), before)
    return outcome
  }

  async #run(typed: string, files: Files | string, dest: string, wanted: Wish, isDryRun: boolean): Promise<string> {
    const { isSeveral, isCleaning = false, top = 0o755, ...given } = wanted
    const { host } = this
    const typedSource = join(host.sources, typed)
    const sources = isSeveral && fs.readdirSync(typedSource)
    const exclude = sources ? [EVERY_ENTRY, ...sources.map((name) => `!/${name}`)] : given.exclude
    const wish = { ...given, typedSource, ...(sources && exclude && { sources, exclude }) }
    if (this.#isDirect) {
      const { error } = await host.send(typed.replace(/\/$/, ''), dest, { ...wish, order: { isDryRun, isCleaning } })
      return error?.code ?? 'done'
    }
    const placing = { ...placingWithSource({ source: typedSource, selector: 'all', dest, ...wish }), ...(exclude && { spare: exclude }) }
    const attributes = { mode: top, modifiedAtMs: 0, ...(isSeveral && { hasSeveralSources: isSeveral }) }
    const path = host.at(wantedPath({ dest, name: basename(typed) }))
    const content = typeof files === 'string' ? new SampleSource(Buffer.from(files)) : treeOf(files)
    const [request, agent] = [{ overwrite: true, roots: ['/'], placing, attributes, keepsNoList: isCleaning }, new SampleHost(host.records)]
    const worded = (cause: unknown): Promise<never> => Promise.reject(wordedFailure(cause, path))
    if (isDryRun) return (await previewOf(content, path, request, agent).catch(worded)).refusal?.refusal?.code ?? 'done'
    await writeOutput(content, path, request, agent).catch(worded)
    if (isCleaning) fs.rmSync(host.records, { recursive: true })
    return 'done'
  }

  #state(): string[] {
    const entries = fs.readdirSync(this.host.at('srv'), { recursive: true, withFileTypes: true })
    return entries.map(({ parentPath, name }) => `${join(parentPath, name)} ${fs.lstatSync(join(parentPath, name)).ctimeMs}`).toSorted()
  }
}

function lay(top: string, files: Files): void {
  for (const [name, what] of Object.entries(files)) {
    const path = join(top, name)
    fs.mkdirSync(dirname(path), { recursive: true })
    if (typeof what === 'string') fs.writeFileSync(path, what)
    else if ('target' in what) fs.symlinkSync(what.target, path)
    else if ('text' in what) fs.writeFileSync(path, what.text, { mode: what.mode })
    else fs.mkdirSync(path)
    if (typeof what !== 'string' && 'directory' in what) fs.chmodSync(path, what.directory)
  }
}

function bothWays(title: string, play: (machine: Machine) => Promise<void>, options = { skip }): void {
  for (const isDirect of [false, true])
    test(`${title}, ${isDirect ? 'on the direct way' : 'with an agent'}`, options, (t) => play(new Machine(t, isDirect)))
}

bothWays('an empty source is refused only where it would cost files or bytes', async (web) => {
  assert.equal(await web.send('dist', {}, 'site'), 'done')
  assert.equal(await web.send('dist', SITE, 'site'), 'done')
  for (const empty of [{}, { js: { directory: 0o755 }, '.gitkeep': '' }] as Files[])
    for (const wish of [{}, DELETING]) assert.equal(await web.send('dist', empty, 'site', wish), 'source-empty')
  assert.equal(await web.send('dist', { 'index.html': 'v2', js: { directory: 0o755 } }, 'site', { isSeveral: true }), 'source-empty')
  assert.equal(await web.send('dist', {}, 'site', { allow: ['source-empty'] }), 'done')
  assert.deepEqual(web.names('site'), [])
  for (const text of ['', '', 'rows']) assert.equal(await web.send('dump.sql', text, 'dump.sql'), 'done')
  assert.equal(await web.send('dump.sql', '', 'dump.sql'), 'source-empty')
})

bothWays('files that only their directory keeps private are refused where that directory would stay open', async (web) => {
  const [closed, secrets] = [{ top: 0o700 }, { 'db.env': 'v1' }]
  web.has({ open: { directory: 0o755 }, 'site/keys': { directory: 0o755 }, home: { directory: 0o700 }, 'home/app': { directory: 0o755 } })
  for (const top of [0o700, 0o750]) assert.equal(await web.send('secrets', secrets, 'open', { top }), 'more-readable')
  assert.match(web.said, /open\/db\.env than at its source, because .*open has the mode 0755, and its source 0750/)
  const nested = { keys: { directory: 0o700 }, 'keys/new/key': 'v1', index: 'v1' }
  for (const wish of [{}, { isSeveral: true }] as const) assert.equal(await web.send('dist', nested, 'site', wish), 'more-readable')
  // The files are private by their own bits, by a directory above the destination, or by a new directory.
  assert.equal(await web.send('secrets', { key: { mode: 0o600, text: 'v1' } }, 'open', closed), 'done')
  assert.equal(await web.send('secrets', secrets, 'home/app', closed), 'done')
  assert.equal(await web.send('secrets', secrets, 'new', closed), 'done')
  // The machine, the order and the operator can each let more users in. Files that are named one by one go by their own bits.
  fs.chmodSync(web.host.at('srv/new'), 0o755)
  assert.equal(await web.send('secrets', { 'db.env': 'v2' }, 'new', closed), 'done')
  assert.equal(await web.send('secrets', secrets, 'open', { ...closed, placing: { mode: '0644' } }), 'done')
  assert.equal(await web.send('dist', nested, 'site', { allow: ['more-readable'] }), 'done')
  assert.equal(await web.send('workspace', { a: 'v1', b: 'v1' }, 'site', { ...closed, isSeveral: true }), 'done')
  assert.equal(await web.send('dist', SITE, 'www'), 'done')
  assert.equal(await web.send('dist', { ...SITE, 'db.env': 'v2' }, 'www', closed), 'more-readable')
})

bothWays(
  'a file that only a group may read is refused where it would get the group of all users',
  async (web) => {
    const files = { key: { mode: 0o640, text: 'v1' } }
    for (const gid of [100, 4711]) {
      web.has({ [gid]: { directory: 0o755 } })
      fs.chownSync(web.host.at(`srv/${gid}`), 0, gid)
      fs.chmodSync(web.host.at(`srv/${gid}`), 0o2755)
      for (const dest of [`${gid}/new`, `${gid}`]) assert.equal(await web.send('tls', files, dest), gid === 100 ? 'more-readable' : 'done')
    }
    assert.equal(await web.send('tls', files, '100', { placing: { group: '100' } }), 'done')
  },
  { skip: skipUnlessRoot },
)

bothWays('a directory keeps its sticky bit, also with --mode and where an earlier delivery lacked it', async (web) => {
  const spool = (directory: number): Files => ({ spool: { directory }, index: 'v1' })
  assert.equal(await web.send('app', spool(0o1777), 'new', { top: 0o1775 }), 'done')
  assert.equal(await web.send('app', spool(0o1777), 'ordered', { placing: { mode: '0666' } }), 'done')
  for (const mode of [0o777, 0o1777]) assert.equal(await web.send('app', spool(mode), 'old'), 'done')
  const modes = ['new', 'new/spool', 'ordered/spool', 'old/spool'].map((path) => web.modeOf(path))
  assert.deepEqual(modes, ['1775', '1777', '1777', '1777'])
  assert.equal(await web.send('app', spool(0o777), 'old'), 'done')
  assert.equal(web.modeOf('old/spool'), '777')
})

test('on the direct way a directory closes before its private files come into it', { skip }, async (t) => {
  const web = new Machine(t, true)
  assert.equal(await web.send('app', { 'keys/old': 'v1' }, 'app'), 'done')
  web.host.fake('mv', 'case $* in *app/keys/) stat -c %a ~/srv/app/keys >>~/seen ;; esac; real "$@"')
  assert.equal(await web.send('app', { keys: { directory: 0o700 }, 'keys/new': 'v2' }, 'app'), 'done')
  assert.equal(fs.readFileSync(web.host.at('seen'), 'utf8'), '700\n')
})

bothWays('an exclusion that is a list is refused where it would cost a file, unless it is a real name there', async (web) => {
  const sending = (rule: string, wish: Wish = {}): Promise<string> =>
    web.send('dist', SITE, 'site', { ...DELETING, exclude: [rule], ...wish })
  assert.equal(await web.send('dist', { ...SITE, 'old.png': 'v0' }, 'site'), 'done')
  assert.equal(await sending('Screenshot *.png'), 'done')
  web.has({ 'site/uploads/photo': 'own', 'site/js/cache/a': 'own' })
  const foreign = ['^uploads/', 'uploads$', '*/uploads/*', 'uploads//']
  for (const rule of [...foreign, 'uploads,cache', 'uploads logs', 'logs;uploads', 'js\\cache', 'site/uploads', 'uploads # of users'])
    assert.equal(await sending(rule), 'exclusion-misread', rule)
  assert.match(web.said, /site\/uploads\/photo, which would be removed/)
  web.has({ 'site/my uploads/photo': 'own' })
  assert.equal(await sending('my uploads'), 'done')
  assert.deepEqual(web.names('site'), ['cart.php', 'index.html', 'js', 'my uploads', 'pay.php'])
  assert.equal(await sending('my*,logs', { allow: ['exclusion-misread'] }), 'done')
})

test('an exclusion that is a list is refused with replace too', { skip }, async (t) => {
  const web = new Machine(t, false)
  assert.equal(await web.send('dist', SITE, 'site'), 'done')
  web.has({ 'site/uploads/photo': 'own' })
  assert.equal(await web.send('dist', SITE, 'site', { placing: { replace: true }, exclude: ['uploads,cache'] }), 'exclusion-misread')
})

bothWays('delete may remove most of a directory only after a delivery, or with a limit', async (web) => {
  web.has({ 'www/blog/data.db': 'own', 'www/wiki/data.db': 'own', 'site/index.html': 'old', 'site/old.html': 'old' })
  assert.equal(await web.send('shop', SITE, 'www', DELETING), 'delete-removes-most')
  assert.equal(await web.send('shop', SITE, 'www', { placing: { delete: true, maxDelete: '100%' } }), 'done')
  assert.equal(await web.send('shop', SITE, 'site', DELETING), 'done')
  assert.equal(await web.send('blog', { 'blog.html': 'v1' }, 'site', DELETING), 'done')
})

bothWays('only the source of the last delivery, or one that continues it, removes its files', async (web) => {
  assert.equal(await web.send('one/dist', { 'a1.js': '1', 'a2.js': '1' }, 'hashed'), 'done')
  assert.equal(await web.send('one/dist', { 'b1.js': '2', 'b2.js': '2' }, 'hashed'), 'done')
  assert.equal(await web.send('two/dist', { 'c1.js': '3', 'c2.js': '3' }, 'hashed'), 'other-source')
  assert.equal(await web.send('two/dist', { 'b1.js': '2', 'b2.js': '2' }, 'hashed'), 'done')
  assert.equal(await web.send('two/dist', { 'c1.js': '3', 'c2.js': '3' }, 'hashed'), 'done')
  assert.deepEqual(web.names('hashed'), ['c1.js', 'c2.js'])

  assert.equal(await web.send('build-1', { ...SITE, 'debug.php': 'v1' }, 'site'), 'done')
  assert.equal(await web.send('build-2', SITE, 'site'), 'done')
  web.has({ 'site/live.log': 'own' })
  assert.equal(await web.send('fix', { 'pay.php': 'v2' }, 'site'), 'other-source')
  assert.match(web.said, /--allow other-source takes it for the next build/)
  assert.equal(await web.send('fix', { 'pay.php': 'v2' }, 'site', { allow: ['other-source'] }), 'done')
  assert.deepEqual(web.names('site'), ['live.log', 'pay.php'])

  assert.equal(await web.send('shop', { 'index.html': 's', 'logo.png': 's', 'shop.js': 's' }, 'www'), 'done')
  assert.equal(await web.send('blog', { 'index.html': 'b', 'logo.png': 'b', 'blog.js': 'b' }, 'www'), 'other-source')
})

bothWays('the files that an order excludes do not pass from one source to another', async (web) => {
  const [blog, spared] = [{ 'blog.html': 'b' }, { exclude: ['*.php', 'js'], allow: ['other-source'] } as const]
  for (const dest of ['stays', 'returns']) {
    assert.equal(await web.send('shop', SITE, dest), 'done')
    assert.equal(await web.send('blog', blog, dest, spared), 'done')
  }
  assert.equal(await web.send('blog', blog, 'stays'), 'done')
  assert.deepEqual(web.names('stays'), ['blog.html', 'cart.php', 'js', 'pay.php'])
  assert.equal(await web.send('shop', SITE, 'returns'), 'other-source')
  assert.equal(await web.send('blog', blog, 'stays', { allow: ['other-source'] }), 'done')
  assert.deepEqual(web.names('stays'), ['blog.html'])

  assert.equal(await web.send('build-1', { ...SITE, 'app.map': 'v1' }, 'site'), 'done')
  assert.equal(await web.send('build-2', SITE, 'site', { exclude: ['*.map'] }), 'done')
  assert.equal(await web.send('build-3', SITE, 'site'), 'done')
  assert.deepEqual(web.names('site'), ['cart.php', 'index.html', 'js', 'pay.php'])
})

bothWays('each of several sources is judged by its own last delivery, and by the sources beside it', async (web) => {
  const send = (project: string, files: Files): Promise<string> => web.send(project, files, 'www', { isSeveral: true })
  assert.equal(await send('shop', { 'index.html': 's', 'shop.html': 's', 'assets/s1.js': 's' }), 'done')
  assert.equal(await send('blog', { 'index.html': 'b', 'blog.html': 'b', 'assets/b1.js': 'b' }), 'other-source')
  assert.equal(await send('blog', { 'blog.html': 'b', 'posts/b1.js': 'b' }), 'done')
  assert.equal(await send('shop', { 'index.html': 's', 'assets/s2.js': 's' }), 'done')
  assert.equal(await send('checkout', { 'index.html': 's', 'shop.html': 's', 'assets/s3.js': 's' }), 'done')
  assert.equal(await web.send('checkout/assets', { 's4.js': 's' }, 'www/assets'), 'done')
  assert.equal(await send('checkout', { 'index.html': 's', 'assets/s5.js': 's' }), 'done')
  assert.deepEqual([web.names('www/assets'), web.names('www/posts')], [['s5.js'], ['b1.js']])
})

bothWays('after an interrupted delivery, another checkout may remove the hashed names of two builds', async (web) => {
  const send = (project: string, files: Files): Promise<string> =>
    web.send(project, { 'shop.html': 's', ...files }, 'www', { isSeveral: true })
  assert.equal(await send('build-1', { 'assets/a1.js': '1', 'assets/b1.js': '1', 'assets/a2.js': '2' }), 'done')
  assert.equal(await send('build-3', { 'assets/a3.js': '3' }), 'other-source')
  const file = join(web.host.records, recordNameOf(web.host.at('srv/www')))
  const { entries, ...head } = (await parseRecord(fs.readFileSync(file), web.host.at('srv/www')))!
  const lines = [...entries].flatMap(([path, known]) => known.map((entry) => formatLine(path, entry)))
  fs.writeFileSync(file, formatRecord(web.host.at('srv/www'), { ...head, isBegun: true }, lines))
  assert.equal(await send('build-3', { 'assets/a3.js': '3' }), 'done')
})

bothWays('slashes that rsync reads otherwise are refused where the files fit its reading', async (web) => {
  web.has({ 'site/index.html': 'old', 'www/shop/index.html': 'old', 'apps/other': 'own', 'py/py/main.py': 'old', 'py/setup.py': 'old' })
  assert.equal(await web.send('dist/', SITE, 'site/'), 'dest-ambiguous')
  assert.match(web.said, /`polycast send dist\/ --dest .*srv\/site'`.*`polycast send dist --dest .*srv\/site\/'`/)
  assert.equal(await web.send('dist', SITE, 'site/'), 'done')
  assert.equal(await web.send('dist/', SITE, 'site/'), 'done')
  assert.equal(await web.send('dist/', SITE, 'apps/'), 'done')
  assert.equal(await web.send('dist/', { 'a1.js': '1' }, 'hashed'), 'done')
  assert.equal(await web.send('dist/', { 'b1.js': '2' }, 'hashed/'), 'dest-ambiguous')

  assert.equal(await web.send('shop', SITE, 'www'), 'dest-ambiguous')
  assert.equal(await web.send('shop', SITE, 'www/'), 'done')
  assert.equal(await web.send('shop/', SITE, 'www'), 'done')
  assert.equal(await web.send('shop', SITE, 'www'), 'done')
  assert.equal(await web.send('py', { 'py/main.py': 'new', 'setup.py': 'new' }, 'py'), 'done')
})

bothWays('a link may replace a file only if it leads somewhere', async (web) => {
  const live = (version: number): Files => ({ 'key.pem': { target: `../archive/key${version}.pem` } })
  web.has({ 'tls/key.pem': 'old' })
  assert.equal(await web.send('live', live(1), 'tls'), 'link-dangles')
  assert.equal(await web.send('live', live(1), 'new'), 'done')
  assert.equal(await web.send('live', { ...live(1), 'cert.pem': { target: '../archive/cert1.pem' }, README: 'hi' }, 'all'), 'link-dangles')
  web.has({ 'archive/key1.pem': 'new' })
  assert.equal(await web.send('live', live(1), 'tls'), 'done')
  assert.equal(await web.send('live', live(2), 'tls'), 'link-dangles')
  assert.equal(await web.send('live', live(2), 'tls', { allow: ['link-dangles'] }), 'done')
})

bothWays('a release is changed in place only if the order allows that', async (web) => {
  web.has({ [`app/${HISTORY}`]: '{}', 'app/releases/1/pay.php': 'v1' })
  assert.equal(await web.send('fix', { 'pay.php': 'v2' }, 'app/releases/1'), 'dest-has-releases')
  assert.match(web.said, /--release --dest .*srv\/app\./)
  assert.equal(await web.send('fix', { 'pay.php': 'v2' }, 'app/releases/1', { allow: ['dest-has-releases'] }), 'done')
})

bothWays('a build that lacks --release does not land beside the running release, but other files do', async (web) => {
  const running = Object.fromEntries(Object.entries(SITE).map(([name, text]) => [`app/releases/1/${name}`, text]))
  web.has({ ...running, [`app/${HISTORY}`]: '{}', 'app/current': { target: 'releases/1' } })
  assert.equal(await web.send('dist', SITE, 'app/'), 'dest-has-releases')
  assert.match(web.said, /srv\/app holds releases.*Add --release/)
  assert.equal(await web.send('dist', SITE, 'app', { isSeveral: true }), 'dest-has-releases')
  assert.equal(await web.send('errors', { 'index.html': 'down' }, 'app/'), 'done')
  assert.equal(await web.send('index.html', 'down', 'app/'), 'done')
  assert.equal(await web.send('dist', SITE, 'app/', { allow: ['dest-has-releases'] }), 'done')

  web.has({ [`jar/${HISTORY}`]: '{}', 'jar/releases/1/app.jar': 'v1', 'jar/current': { target: 'releases/1' } })
  assert.equal(await web.send('app.jar', 'v2', 'jar/'), 'dest-has-releases')
})

test('one of several sources does not change a release in place', { skip }, async (t) => {
  const web = new Machine(t, false)
  web.has({ [`app/${HISTORY}`]: '{}', 'app/releases/1/pay.php': 'v1', 'app/current': { target: 'releases/1' } })
  assert.equal(await web.send('fix', { 'current/pay.php': 'v2', notes: 'fixed' }, 'app', { isSeveral: true }), 'dest-has-releases')
})

// The direct way leaves such a destination to an agent, which lives for one command and remembers no earlier release.
test('a directory with releases is removed only if the order allows that', { skip }, async (t) => {
  const web = new Machine(t, false)
  assert.equal(await web.send('dist', SITE, 'www'), 'done')
  web.has({ [`www/app/${HISTORY}`]: '{}', 'www/app/releases/1/pay.php': 'v1', 'www/app/shared/shop.db': 'own' })
  assert.equal(await web.send('dist', SITE, 'www'), 'done')
  for (const wish of [DELETING, { placing: { replace: true } }])
    assert.equal(await web.send('dist', SITE, 'www', wish), 'dest-has-releases')
  assert.match(web.said, /www\/app holds releases, and would be removed.*--exclude/)
  assert.equal(await web.send('dist', SITE, 'www', { ...DELETING, exclude: ['/app'] }), 'done')
  assert.equal(await web.send('dist', SITE, 'www', { ...DELETING, allow: ['dest-has-releases'] }), 'done')
})

bothWays('a damaged list is refused only where old files could stay', async (web) => {
  const damage = (): void => fs.writeFileSync(join(web.host.records, recordNameOf(web.host.at('srv/site'))), 'damaged\n')
  assert.equal(await web.send('dist', SITE, 'site'), 'done')
  damage()
  assert.equal(await web.send('dist', { ...SITE, 'js/debug.js': 'v2' }, 'site'), 'done')
  damage()
  assert.equal(await web.send('dist', SITE, 'site'), 'old-files-stay')
  assert.equal(await web.send('dist', { 'index.html': 'v2', js: 'v2' }, 'site'), 'dest-not-writable')
  assert.match(web.said, /Move it away, or add --delete/)
  assert.equal(await web.send('dist', SITE, 'site', DELETING), 'done')
})

bothWays('with --ssh-clean, an update is refused only where old files could stay', async (web) => {
  const clean = { isCleaning: true } as const
  web.has({ 'first/own.php': 'own' })
  assert.equal(await web.send('dist', SITE, 'first', clean), 'done')
  assert.equal(await web.send('dist', SITE, 'site', clean), 'done')
  web.has({ 'site/app.log': 'live', 'site/logs/today': 'live' })
  assert.equal(await web.send('dist', { ...SITE, 'js/debug.js': 'v2' }, 'site', clean), 'done')
  assert.equal(await web.send('dist', SITE, 'site', clean), 'old-files-stay')
  assert.match(web.said, /--ssh-clean.* The source lacks .*js\/debug\.js\./)
  assert.equal(await web.send('dist', SITE, 'site', { ...clean, exclude: ['debug.js'] }), 'done')
  assert.equal(await web.send('dist', SITE, 'site', { ...clean, ...DELETING }), 'done')
  assert.deepEqual(web.names('site/js'), ['app.js'])
})

bothWays('with --ssh-clean, a list that is still there decides, and several sources are judged one by one', async (web) => {
  const clean = { isCleaning: true } as const
  web.has({ 'site/.env': 'own', 'www/other/own.php': 'own', 'www/new/own.php': 'own' })
  assert.equal(await web.send('dist', { ...SITE, 'js/debug.js': 'v1' }, 'site'), 'done')
  assert.equal(await web.send('dist', SITE, 'site', clean), 'done')
  assert.deepEqual(web.names('site/js'), ['app.js'])
  const several = { ...clean, isSeveral: true } as const
  assert.equal(await web.send('all', { 'js/a.js': 'v1' }, 'www', several), 'done')
  assert.equal(await web.send('all', { 'js/a.js': 'v2', 'js/b.js': 'v2', 'new/c.js': 'v2' }, 'www', several), 'done')
  assert.equal(await web.send('all', { 'js/a.js': 'v3' }, 'www', several), 'old-files-stay')
})

test('a host without a folder for its list is refused where old files could stay', { skip }, async (t) => {
  const host = new LocalHost(t, 'gnu', process.getuid!() || NOBODY)
  lay(host.sources, { 'app/index': 'v1', 'app/debug': 'v1' })
  const order = { cacheFolder: host.at('closed/cache') }
  fs.mkdirSync(host.at('closed'), 0o555)
  assert.equal((await host.send('app', 'app', { order })).status, 'done')
  fs.rmSync(join(host.sources, 'app/debug'))
  await assert.rejects(host.send('app', 'app', { order }), { code: 'old-files-stay' })
})

test('a user replaces a file unless that would lock its group or its owner out', { skip: skipUnlessRoot }, async (t) => {
  const cases = [
    [0o640, NOBODY, 4711, 'its group 4711'],
    [0o600, 4711, NOBODY, 'its owner 4711'],
    [0o644, 4711, 4711, undefined],
    [0o600, NOBODY, 4711, undefined],
    // The directory is one that the group shares.
    [0o660, 4711, NOBODY, undefined],
  ] as const
  const host = new LocalHost(t, 'gnu', NOBODY)
  fs.chownSync(host.home, NOBODY, NOBODY)
  fs.chmodSync(host.home, 0o775)
  fs.writeFileSync(join(host.sources, 'app.conf'), 'new')
  for (const [row, [mode, uid, gid, lost]] of cases.entries()) {
    for (const way of ['agent', 'direct']) {
      fs.writeFileSync(host.at(`${way}${row}`), 'old!')
      fs.chownSync(host.at(`${way}${row}`), uid, gid)
      fs.chmodSync(host.at(`${way}${row}`), mode)
    }
    const byAgent = asNobody({ source: 'new', dest: host.at(`agent${row}`), records: host.at('records'), placing: {} }).error
    // The direct way leaves a harmless change of the group to an agent.
    const refusalOf = (error: unknown): string | undefined => (error instanceof NeedsAgent ? undefined : String(error))
    const directly = await host.send('app.conf', `direct${row}`).then(() => undefined, refusalOf)
    for (const told of [byAgent, directly]) assert.ok(lost === undefined ? told === undefined : told?.includes(lost), `${row}: ${told}`)
  }
  assert.equal((await host.send('app.conf', 'direct1', { allow: ['access-lost', 'own-files'] })).status, 'done')
})

test("root's shell writes below another user's directory only if the order allows that", { skip: skipUnlessRoot }, async (t) => {
  const host = new LocalHost(t)
  lay(host.sources, { 'app.conf': 'new' })
  fs.mkdirSync(host.at('www'))
  fs.chownSync(host.at('www'), 4711, 4711)
  const watch = { avoidsRace: async () => false }
  assert.equal((await host.send('app.conf', 'www/', { watch, order: { isDryRun: true } })).error?.code, 'dest-open-to-others')
  await assert.rejects(host.send('app.conf', 'www/', { watch }), { code: 'dest-open-to-others' })
  assert.equal((await host.send('app.conf', 'www/', { watch, allow: ['dest-open-to-others'] })).status, 'done')
})
