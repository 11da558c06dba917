import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { Random } from '../lib/random.ts'
import { Writer } from '../wire/writer.ts'
import { assertRefused, valid } from './fixtures.test.ts'
import {
  decodeTree,
  encodeTree,
  MAX_PATH_BYTES,
  sortTree,
  Tree,
  treeFileBytes,
  treeLength,
  treeProblem,
  TreeWriter,
  type TreeEntry,
} from './tree.ts'

const file = (path: string, bytes: number = 1): TreeEntry => ({ kind: 'file', path, mode: 0o644, bytes })
const directory = (path: string): TreeEntry => ({ kind: 'directory', path, mode: 0o755, bytes: 0 })
const symlink = (path: string, target: string): TreeEntry => ({ kind: 'symlink', path, mode: 0o777, bytes: 0, target })

/** A tree's bytes in the order given, without the checks of `encodeTree`. */
function forged(entries: readonly TreeEntry[], count: number = entries.length): Uint8Array {
  const writer = new Writer()
  writer.u32(0x50435401)
  writer.varint(count)
  for (const entry of entries) {
    writer.u8(['file', 'directory', 'symlink'].indexOf(entry.kind))
    writer.text(entry.path)
    writer.varint(entry.mode)
    if (entry.kind === 'file') writer.varint(entry.bytes)
    if (entry.kind === 'symlink') writer.text(entry.target ?? '')
  }
  return writer.finish()
}

/** A random tree that a file system could hold. Its names have all sorts of odd characters. */
function randomTree(seed: number, names: readonly string[]): TreeEntry[] {
  const random = new Random(seed)
  const fill = (parent: string, depth: number): TreeEntry[] => {
    const chosen = new Set(Array.from({ length: random.below(5) }, () => random.pick(names)))
    return [...chosen].flatMap((name) => {
      const path = parent === '' ? name : `${parent}/${name}`
      if (random.below(4) === 0) return [symlink(path, random.pick(['../x', '/etc/passwd', 'a b']))]
      if (depth === 3 || random.below(2) === 0) return [{ ...file(path, random.below(2 ** 32)), mode: random.below(0o1000) }]
      return [directory(path), ...fill(path, depth + 1)]
    })
  }
  return random.shuffle(fill('', 0))
}

const ODD_NAMES = [
  'a',
  'b',
  'a-b',
  'a.b',
  'a b',
  '...',
  '.hidden',
  'ä',
  '😀',
  '\uffff',
  'a\nb',
  'a\\b',
  'C:',
  'con',
  '\u0001',
  'x'.repeat(255),
  // Names that are not UTF-8: Latin-1, a truncated character, and a stray byte beside a character.
  'Caf\udce9',
  'a\udce2\udc82',
  '\udcff😀',
]

test('a tree is read back in its order, whatever order it was given in', async () => {
  await fc.assert(
    fc.property(fc.integer(), (seed) => {
      const entries = randomTree(seed, ODD_NAMES)
      const decoded = valid(decodeTree(encodeTree(entries)))
      assert.deepEqual(decoded, sortTree(entries))
      assert.deepEqual(new Set(decoded.map(({ path }) => path)), new Set(entries.map(({ path }) => path)))
      assert.equal(treeFileBytes(decoded), treeFileBytes(entries))
      assert.equal(treeProblem(entries), undefined)
    }),
  )
})

test('names and targets that are no UTF-8 keep their bytes, and stand in the order of their bytes', () => {
  const entries = [file('é'), file('\udce9'), directory('Caf\udce9'), file('Caf\udce9/a'), symlink('z', '../Caf\udce9'), file('\uffff')]
  const encoded = encodeTree(entries)
  assert.ok(Buffer.from(encoded).includes(Buffer.from('Café/a', 'latin1')))
  assert.ok(Buffer.from(encoded).includes(Buffer.from('../Café', 'latin1')))
  const decoded = valid(decodeTree(encoded))
  assert.deepEqual(
    decoded.map(({ path }) => path),
    ['Caf\udce9', 'Caf\udce9/a', 'z', 'é', '\udce9', '\uffff'],
  )
  assert.equal(decoded[2]?.target, '../Caf\udce9')
})

test('limits count the bytes of a name', () => {
  assert.equal(treeProblem([file('\udce9'.repeat(255))]), undefined)
  assert.match(treeProblem([file('\udce9'.repeat(256))])!, /more than 255 bytes/)
})

test('a directory sorts before its entries, and both before a longer name', () => {
  const paths = sortTree([file('a-b'), file('a/c'), file('a.b'), directory('a'), file('a/b'), file('Z'), file('é')]).map(({ path }) => path)
  assert.deepEqual(paths, ['Z', 'a', 'a/b', 'a/c', 'a-b', 'a.b', 'é'])
})

test('entries keep their times of change where they have one, and cost nothing where not', () => {
  const plain = [directory('a'), file('a/b', 300), symlink('c', 'a/b')]
  const timed = plain.map((entry, i) => ({ ...entry, modifiedAtUs: [0, 1_766_102_400_123_456, Number.MAX_SAFE_INTEGER][i]! }))
  assert.deepEqual(decodeTree(encodeTree(timed)), timed)
  assert.deepEqual(decodeTree(encodeTree([plain[0]!, timed[1]!])), [plain[0], timed[1]])
  for (const entry of valid(decodeTree(encodeTree(plain)))) assert.equal('modifiedAtUs' in entry, false)
  const early = plain.map((entry) => ({ ...entry, modifiedAtUs: -141_019_380_000_000 }))
  assert.deepEqual(decodeTree(encodeTree(early)), early)
  for (const modifiedAtUs of [-(2 ** 53), 0.5, 2 ** 53]) assert.match(treeProblem([{ ...file('a'), modifiedAtUs }])!, /invalid time/)
})

test('a directory may be empty, and so may a tree', () => {
  assert.deepEqual(decodeTree(encodeTree([])), [])
  assert.deepEqual(decodeTree(encodeTree([directory('a')])), [directory('a')])
})

test('of the special bits only the sticky bit of a directory is carried', () => {
  const decoded = valid(
    decodeTree(
      encodeTree([
        { ...file('a'), mode: 0o7755 },
        { ...directory('b'), mode: 0o3777 },
      ]),
    ),
  )
  assert.deepEqual(
    decoded.map(({ mode }) => mode),
    [0o755, 0o1777],
  )
  for (const entry of [
    { ...file('a'), mode: 0o4755 },
    { ...file('a'), mode: 0o1644 },
    { ...directory('a'), mode: 0o2755 },
  ])
    assertRefused(decodeTree(forged([entry])), 'disconnect', /mode beyond 0777/)
})

test('every path that could leave the destination or hit another entry is refused, and not encoded (§6.2)', () => {
  const cases: [TreeEntry[], RegExp][] = [
    [[file('')], /empty path/],
    [[file('/etc/passwd')], /absolute/],
    [[file('..')], /the name ".."/],
    [[file('../a')], /the name ".."/],
    [[directory('a'), file('a/..')], /the name ".."/],
    [[directory('a'), file('a/../b')], /the name ".."/],
    [[file('.')], /the name "."/],
    [[file('./a')], /the name "."/],
    [[directory('a'), file('a//b')], /the name ""/],
    [[file('a/')], /the name ""/],
    [[file('a\0b')], /NUL/],
    [[file('a'), file('a')], /twice/],
    [[directory('a'), file('a')], /twice/],
    [[file('a'), file('a/b')], /not listed as a directory/],
    [[symlink('a', '/etc'), file('a/passwd')], /not listed as a directory/],
    [[file('a/b')], /not listed as a directory/],
    [[directory('a'), file('a/b/c')], /not listed as a directory/],
    [[directory('a'), file('ab/c')], /not listed as a directory/],
    [[symlink('a', '')], /without a proper target/],
    [[symlink('a', 'x\0y')], /without a proper target/],
    [[file('x'.repeat(256))], /more than 255 bytes/],
    [[file('ä'.repeat(128))], /more than 255 bytes/],
    [[file('a', 2 ** 48), file('b', 1)], /longer together/],
  ]
  for (const [entries, message] of cases) {
    assertRefused(decodeTree(forged(entries)), 'disconnect', message)
    assert.match(treeProblem(entries)!, message)
    assert.throws(() => encodeTree(entries), message)
  }
})

test('entries out of order are refused', () => {
  assertRefused(decodeTree(forged([file('b'), file('a')])), 'disconnect', /not in order/)
  assertRefused(decodeTree(forged([directory('a'), file('a-b'), file('a/b')])), 'disconnect', /not in order/)
})

test('a path or target of more than 4096 bytes is refused', () => {
  const names = Array.from({ length: 17 }, () => 'x'.repeat(240))
  const deep = names.map((_, i) => directory(names.slice(0, i + 1).join('/')))
  assert.equal(deep.at(-1)!.path.length, 4096)
  assert.ok(valid(decodeTree(encodeTree(deep))))
  const tooDeep = [...deep.slice(0, -1), directory(`${deep.at(-1)!.path}x`)]
  assertRefused(decodeTree(forged(tooDeep)), 'disconnect', /malformed/)
  assert.match(treeProblem(tooDeep)!, /more than 4096 bytes/)
  assert.ok(valid(decodeTree(encodeTree([symlink('a', 'x'.repeat(MAX_PATH_BYTES))]))))
  assert.match(treeProblem([symlink('a', 'x'.repeat(MAX_PATH_BYTES + 1))])!, /target of more than/)
  assertRefused(decodeTree(forged([symlink('a', 'x'.repeat(MAX_PATH_BYTES + 1))])), 'disconnect', /malformed/)
})

test('an invalid entry is refused', () => {
  assert.match(treeProblem([{ ...directory('a'), bytes: 1 }])!, /invalid length/)
  assert.match(treeProblem([{ ...file('a'), bytes: -1 }])!, /invalid length/)
  assert.match(treeProblem([{ ...file('a'), bytes: 0.5 }])!, /invalid length/)
  assert.match(treeProblem([{ ...file('a'), target: 'b' }])!, /no symbolic link/)
  assert.match(treeProblem([file('\ud800')])!, /not Unicode/)
  // The bytes of "é", escaped as if they were invalid. The file would have two names.
  assert.match(treeProblem([file('\udcc3\udca9')])!, /not Unicode/)
  assert.match(treeProblem([symlink('a', '\udcc3\udca9')])!, /without a proper target/)
  const unknownKind = forged([file('a')])
  for (const kind of [3, 7, 11, 12, 255]) {
    unknownKind[5] = kind
    assertRefused(decodeTree(unknownKind), 'disconnect', /malformed/)
  }
})

test('a count of entries that cannot fit into the bytes is refused at once', () => {
  assertRefused(decodeTree(forged([file('a')], 2)), 'disconnect', /malformed/)
  assertRefused(decodeTree(forged([file('a'), file('b')], 1)), 'disconnect', /malformed/)
  assertRefused(decodeTree(forged([], 2 ** 52)), 'disconnect', /malformed/)
})

test('a path in a message carries nothing that a terminal acts on', () => {
  const problem = treeProblem([file('\u001b[2J\u009b\u202e/x')])!
  assert.doesNotMatch(problem, /[\p{Cc}\p{Cf}]/u)
})

test('the length of a tree is known from its beginning on, whatever follows it', () => {
  const tree = encodeTree([directory('a'), file('a/b', 300), symlink('c', 'a/b'), { ...file('d'), modifiedAtUs: 5 }])
  const content = Buffer.concat([tree, Buffer.alloc(500, 1)])
  for (let bytes = 0; bytes < content.length; bytes++) {
    assert.equal(treeLength(content.subarray(0, bytes)), bytes < tree.length ? undefined : tree.length)
  }
  assert.equal(treeLength(Buffer.from('no tree at all')), undefined)
})

test('a tree knows the bytes, the end and the index of each entry, in whatever order they were written', () => {
  const long = 'é'.repeat(100)
  const writer = new TreeWriter()
  const entries = [file('a-b', 1), directory('a'), file(`a/c/${long}`, 20), symlink('a/b', 'c'), directory('a/c'), file('a/d', 300)]
  for (const entry of entries) writer.add(entry)
  const written = writer.finish()
  assert.ok(typeof written !== 'string')
  assert.deepEqual(written.fileOrder, [1, 2, 0])
  const tree = valid(Tree.read(written.tree))
  for (const [index, { path }] of [...tree].entries())
    assert.deepEqual(
      [path, `${path}x`, path.slice(0, -1)].map((one) => tree.hasPath(index, one)),
      [true, false, false],
    )
  const facts = [...tree].map(({ path }, index) => [
    path,
    tree.indexOf(path),
    tree.offsetAt(index) - written.tree.length,
    tree.endOf(index),
  ])
  assert.deepEqual(facts, [
    ['a', 0, 0, 5],
    ['a/b', 1, 0, 2],
    ['a/c', 2, 0, 4],
    [`a/c/${long}`, 3, 0, 4],
    ['a/d', 4, 20, 5],
    ['a-b', 5, 320, 6],
  ])
  assert.deepEqual(
    ['', 'a/', 'a/bb', 'b'].map((path) => tree.indexOf(path)),
    [undefined, undefined, undefined, undefined],
  )
})

test('the names of consecutive entries are their last ones, with bytes that are not UTF-8 and in long paths', () => {
  const long = 'd'.repeat(200)
  const entries = [file('a'), directory(long), file(`${long}/caf\udce9`), symlink(`${long}/größe`, 'x/y'), file('\udcc3')]
  const tree = Tree.read(encodeTree(entries))
  assert.ok(tree instanceof Tree)
  assert.deepEqual([tree.namesAt(0, 1), tree.namesAt(2, 4), tree.namesAt(1, 5)], ['a', 'caf\udce9/größe', `${long}/caf\udce9/größe/\udcc3`])
})
