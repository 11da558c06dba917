/**
 * Builds the layers of a Java web application twice, as a CI system would, from real Debian packages. Nothing is installed.
 *
 *   base.tar               a small Debian userland
 *   jre.tar                OpenJDK
 *   war-1.tar, war-2.tar   one file, opt/app/app.war: third-party jars, the application's own jars, and its classes
 *
 * The second build edits a string in five classes and changes the build number. Each build stamps the entries that it writes itself with
 * its own time. So the war's layer of 107 MB is a new blob, although only some kilobytes of its content are new. The same versions of the
 * packages give the same bytes.
 */
import { execFileSync } from 'node:child_process'
import { createHash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readFileSync, readdirSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join, resolve } from 'node:path'
import { contentOf, directoryEntry, fileEntry, readZip, writeZip } from './zip.mjs'

const PACKAGES = {
  base: [
    'base-files',
    'base-passwd',
    'bash',
    'coreutils',
    'dash',
    'debianutils',
    'findutils',
    'grep',
    'gzip',
    'hostname',
    'libacl1',
    'libattr1',
    'libc6',
    'libc-bin',
    'libgcc-s1',
    'libgmp10',
    'libpcre2-8-0',
    'libselinux1',
    'libssl3',
    'libstdc++6',
    'libtinfo6',
    'mawk',
    'perl-base',
    'sed',
    'tar',
    'zlib1g',
  ],
  jre: ['openjdk-17-jre-headless'],
  /** The application's own modules, which each build packs into jars. */
  own: [
    'libspring-core-java',
    'libspring-beans-java',
    'libspring-context-java',
    'libspring-context-support-java',
    'libspring-expression-java',
    'libspring-aop-java',
    'libspring-jdbc-java',
    'libspring-transaction-java',
    'libspring-orm-java',
    'libspring-messaging-java',
    'libspring-jms-java',
    'libspring-web-java',
  ],
  /** The application's own classes, which lie unpacked in the war. */
  classes: ['libspring-web-servlet-java'],
  /** Third-party jars, which no build touches. */
  third: [
    'libguava-java',
    'libnetty-java',
    'libjackson2-core-java',
    'libjackson2-databind-java',
    'libbcprov-java',
    'libbcpkix-java',
    'libapache-poi-java',
    'libicu4j-java',
    'libeclipselink-java',
    'libbyte-buddy-java',
    'libderby-java',
    'libh2-java',
    'libxalan2-java',
    'libxerces2-java',
    'libpdfbox-java',
    'libbatik-java',
    'libactivemq-java',
    'libsaxonhe-java',
    'liblog4j2-java',
    'libcommons-math3-java',
    'libcommons-lang3-java',
    'libcommons-collections4-java',
    'libhttpclient-java',
    'libhttpcore-java',
    'libphonenumber8-java',
  ],
}
/** Left out of the layers. `lib/modules` is the JRE's class library, which would add 45 MB. */
const EXCLUDED = ['usr/share/doc', 'usr/share/man', 'usr/share/info', 'usr/share/locale', 'usr/lib/jvm/*/lib/modules']
/** The time stamp of all files that no build touches. */
const EPOCH_SEC = Date.UTC(2024, 0, 1) / 1000
const BETWEEN_BUILDS_SEC = 86_400 + 3607
const EDITED_CLASSES = 5
/** Lengths of the entries in a class file's constant pool, by tag (JVM specification §4.4). All others but texts have 5 bytes. */
const CONSTANT_BYTES = { 5: 9, 6: 9, 7: 3, 8: 3, 15: 4, 16: 3, 19: 3, 20: 3 }
const TEXT_TAG = 1
const STRING_TAG = 8

/** Writes the four archives into a folder. Downloaded packages stay in its subfolder `cache`. */
export function makeWebLayers(given) {
  const folder = resolve(given)
  const debs = download(Object.values(PACKAGES).flat(), join(folder, 'cache'))
  const work = mkdtempSync(join(folder, 'work-'))
  const unpack = (names, name) => {
    for (const one of names) execFileSync('dpkg-deb', ['-x', debs.get(one), join(work, name)])
    return join(work, name)
  }
  try {
    for (const name of ['base', 'jre']) pack(unpack(PACKAGES[name], name), EPOCH_SEC, join(folder, `${name}.tar`))
    const application = loadApplication((name) => jarsIn(unpack([name], name)))
    for (const build of [1, 2]) {
      const timeSec = EPOCH_SEC + build * BETWEEN_BUILDS_SEC
      if (build === 2) editClasses(application, ` (build ${build})`)
      const root = join(work, `war-${build}`)
      mkdirSync(join(root, 'opt/app'), { recursive: true })
      writeFileSync(join(root, 'opt/app/app.war'), makeWar(application, build, timeSec))
      pack(root, timeSec, join(folder, `war-${build}.tar`))
    }
  } finally {
    rmSync(work, { recursive: true })
  }
}

/** Downloads the packages that the cache lacks. Gives the path of each package by its name. */
function download(names, cache) {
  // apt-get names no package that its working directory has already, so it is asked in the parent.
  mkdirSync(cache, { recursive: true })
  const listed = execFileSync('apt-get', ['download', '--print-uris', ...names], { cwd: join(cache, '..'), encoding: 'utf8' })
  const files = listed
    .trim()
    .split('\n')
    .map((line) => line.split(' ')[1])
  const debs = new Map(files.map((file) => [file.split('_')[0], join(cache, file)]))
  const missing = names.filter((name) => !existsSync(debs.get(name)))
  if (missing.length > 0) {
    execFileSync('apt-get', ['-q', '-o', 'APT::Sandbox::User=root', 'download', ...missing], {
      cwd: cache,
      stdio: ['ignore', 'ignore', 'inherit'],
    })
  }
  return debs
}

/** Packs a directory as container tools do: a pax archive that ends with two empty blocks. */
function pack(directory, timeSec, tar) {
  const format = ['--format=posix', '--pax-option=exthdr.name=%d/PaxHeaders/%f,delete=atime,delete=ctime', '--blocking-factor=1']
  const same = ['--sort=name', '--owner=0', '--group=0', '--numeric-owner', `--mtime=@${timeSec}`]
  const files = [...EXCLUDED.map((path) => `--exclude=${path}`), ...readdirSync(directory).toSorted()]
  execFileSync('tar', ['--create', '--file', `${tar}.new`, '--directory', directory, ...format, ...same, ...files])
  renameSync(`${tar}.new`, tar)
}

/** The jars below a directory, sorted by name. Of equal ones only the first is taken. */
function jarsIn(directory) {
  const jars = readdirSync(directory, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile() && entry.name.endsWith('.jar'))
    .map(({ name, parentPath }) => ({ name, data: readFileSync(join(parentPath, name)) }))
  return distinct(jars.toSorted(byName), ({ data }) => createHash('sha256').update(data).digest('hex'))
}

function loadApplication(jarsOf) {
  const own = PACKAGES.own.flatMap(jarsOf).map(({ name, data }) => ({ name, entries: readZip(data) }))
  const classes = PACKAGES.classes
    .flatMap(jarsOf)
    .flatMap(({ data }) => readZip(data))
    .filter(({ name }) => !name.startsWith('META-INF/'))
  const third = distinct([...own, ...PACKAGES.third.flatMap(jarsOf)], ({ name }) => name).filter((jar) => !own.includes(jar))
  return { own, classes, third }
}

/** Appends a text to a string in some of the application's classes, drawn from a fixed seed. */
function editClasses({ own, classes }, suffix) {
  const all = [...classes, ...own.flatMap(({ entries }) => entries)].filter(({ name }) => name.endsWith('.class'))
  const edited = new Set()
  for (let seed = 20_240_101; edited.size < EDITED_CLASSES;) {
    seed = (Math.imul(seed, 1_103_515_245) + 12_345) >>> 0
    const entry = all[Math.floor((seed / 2 ** 32) * all.length)]
    const bytes = edited.has(entry) ? undefined : appendToString(contentOf(entry), suffix)
    if (bytes !== undefined) edited.add(Object.assign(entry, fileEntry(entry.name, bytes)))
  }
}

/** A class file whose first string literal has the suffix; undefined if the class has no literal. */
function appendToString(bytes, suffix) {
  const texts = new Map()
  let literal
  for (let index = 1, at = 10; index < bytes.readUInt16BE(8); index++) {
    const tag = bytes[at]
    if (tag === TEXT_TAG) texts.set(index, at)
    if (tag === STRING_TAG) literal ??= bytes.readUInt16BE(at + 1)
    // A long and a double take two places of the pool.
    if (CONSTANT_BYTES[tag] === 9) index++
    at += tag === TEXT_TAG ? 3 + bytes.readUInt16BE(at + 1) : (CONSTANT_BYTES[tag] ?? 5)
  }
  const start = texts.get(literal)
  if (start === undefined) return undefined
  const length = bytes.readUInt16BE(start + 1)
  const edited = Buffer.concat([bytes.subarray(0, start + 3 + length), Buffer.from(suffix), bytes.subarray(start + 3 + length)])
  edited.writeUInt16BE(length + Buffer.byteLength(suffix), start + 1)
  return edited
}

/** Jars are deflated once more inside the war, as Maven and Gradle do it. */
function makeWar({ own, classes, third }, build, timeSec) {
  const stamped = (entry) => ({ ...entry, timeSec })
  const jars = [
    ...own.map(({ name, entries }) => ({ name, timeSec, data: writeZip(entries.map(stamped)) })),
    ...third.map(({ name, data }) => ({ name, timeSec: EPOCH_SEC, data })),
  ]
  const written = [
    directoryEntry('META-INF/'),
    fileEntry('META-INF/MANIFEST.MF', Buffer.from('Manifest-Version: 1.0\r\nCreated-By: web-layers\r\n\r\n')),
    directoryEntry('WEB-INF/'),
    directoryEntry('WEB-INF/classes/'),
    fileEntry('WEB-INF/classes/build.properties', Buffer.from(`build.number=${build}\nbuild.time=${timeSec}\n`)),
    ...classes.map((entry) => ({ ...entry, name: `WEB-INF/classes/${entry.name}` })),
    directoryEntry('WEB-INF/lib/'),
  ]
  const libraries = jars.toSorted(byName).map((jar) => ({ ...fileEntry(`WEB-INF/lib/${jar.name}`, jar.data), timeSec: jar.timeSec }))
  return writeZip([...written.map(stamped), ...libraries])
}

function byName(a, b) {
  return a.name < b.name ? -1 : 1
}

function distinct(items, keyOf) {
  const seen = new Set()
  return items.filter((item) => !seen.has(keyOf(item)) && seen.add(keyOf(item)))
}
