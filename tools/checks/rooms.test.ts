import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  complaintAboutImport,
  complaintsAboutFallbacks,
  complaintsAboutNames,
  complaintsAboutOrder,
  complaintsAboutShape,
  complaintsAboutWings,
  importsOf,
} from './rooms.ts'

function complaint(file: string, source: string): string | undefined {
  return importsOf(source).flatMap((found) => complaintAboutImport(file, found) ?? [])[0]
}

const allowed: [string, string][] = [
  ['src/agent/cluster/records/records.test.ts', "import { FakeCluster } from '../../deliveries/contents/testing/fake-cluster.ts'"],
  ['src/core/wire/reader.ts', "import { equalBytes } from '../lib/bytes.ts'"],
  ['src/core/swarm/peer.ts', "import {\n  a,\n  b,\n} from '../content/manifest.ts'"],
  ['src/core/wire/reader.test.ts', "import assert from 'node:assert/strict'"],
  ['src/sim/network.ts', "import { Peer } from '../core/swarm/index.ts'"],
  ['src/agent/transfer/store/store.ts', "import { hash } from '@napi-rs/blake-hash'"],
  ['src/agent/transfer/store/store-output.ts', "import { writeOutput } from '../../../outputs/output.ts'"],
  ['src/agent/deliveries/contents/content-locator.ts', "import { fail } from '../../../system/errors.ts'"],
  ['src/agent/deliveries/orders/sending/ticket-supplier.ts', "import type { Calls } from '../../../cluster/calls/member-calls.ts'"],
  ['src/cli/get.ts', "import { writeOutput } from '../outputs/output.ts'"],
  ['src/cli/send.ts', "import type { Delivery } from '../agent/http/types.ts'"],
  ['src/cli/agent-command.ts', "const { main } = await import('../agent/agent-process.ts')"],
]

const refused: [string, string][] = [
  ['src/system/files/directory.ts', "import { writeOutput } from '../../outputs/output.ts'"],
  ['src/agent/transfer/store/store.ts', "import type { DataPlane } from '../data-plane/data-plane.ts'"],
  ['src/agent/transfer/multicast/ring-cipher.ts', "import type { Gossip } from '../../cluster/gossip/gossip.ts'"],
  ['src/system/time/clock.ts', "import { startAgent } from '../../agent/agent.ts'"],
  ['src/agent/transfer/store/store.ts', "import { ManualClock } from '../../../system/testing/manual-clock.ts'"],
  ['src/core/lib/bytes.ts', "import { Reader } from '../wire/reader.ts'"],
  ['src/core/wire/reader.ts', "export * from '../content/manifest.ts'"],
  ['src/core/gossip/member.ts', "import type { Frame } from '../swarm/frames.ts'"],
  ['src/core/swarm/peer.ts', "import { Session } from '../multicast/session.ts'"],
  ['src/core/swarm/peer.ts', "import { readFile } from 'node:fs/promises'"],
  ['src/core/swarm/peer.ts', "import '../../agent/config/config.ts'"],
  ['src/sim/network.ts', "import { Store } from '../agent/store/store.ts'"],
  ['src/outputs/output.ts', "import { fail } from '../agent/errors.ts'"],
  ['src/agent/api/http/api-server.ts', "import { main } from '../../../cli/main.ts'"],
  ['src/agent/api/http/api-server.ts', "import { createServer } from 'http'"],
  ['src/agent/api/http/api-server.ts', "import { ERRORS } from '#src/system/errors.js'"],
  ['src/agent/deliveries/contents/content-locator.ts', "import type { Ledger } from '../orders/ledger/ledger.ts'"],
  ['src/cli/send.ts', "import { startAgent } from '../agent/agent-process.ts'"],
  ['src/cli/send.ts', "import type { Peer } from '../core/swarm/index.ts'"],
]

for (const [file, source] of allowed) {
  test(`${file} may: ${source}`, () => assert.equal(complaint(file, source), undefined))
}

for (const [file, source] of refused) {
  test(`${file} may not: ${source}`, () => assert.match(complaint(file, source) ?? 'no complaint', new RegExp(`^${file} imports`)))
}

test('an import in the middle of a file is found', () => {
  assert.deepEqual(importsOf("const a = 1\nimport { b } from './b.ts'\n"), [{ specifier: './b.ts', isType: false, isDynamic: false }])
})

test('a row that names a later room is refused, for it could close a circle', () => {
  const low = { folder: 'low', about: '', mayImport: [] }
  const high = { folder: 'high', about: '', mayImport: ['low'] }
  assert.deepEqual(complaintsAboutOrder([low, high]), [])
  assert.match(complaintsAboutOrder([{ ...low, mayImport: ['high'] }, high]).join(), /^low may not import high/)
})

test('a room imports from a later folder of the agent only by a named exception', () => {
  const [low, high] = ['src/agent/transfer/store', 'src/agent/cluster/calls']
  const upward = { folder: low, about: '', mayImport: [high] }
  const exception = { from: low, to: high, reason: '' }
  const refusal = /^src\/agent\/transfer\/store may not import src\/agent\/cluster\/calls/
  assert.deepEqual(complaintsAboutWings([{ folder: high, about: '', mayImport: ['src/core', low, 'src/agent/cluster/gossip'] }], []), [])
  assert.match(complaintsAboutWings([upward], []).join(), refusal)
  assert.match(complaintsAboutWings([{ ...upward, mayImport: [], mayImportTypesOf: [high] }], []).join(), refusal)
  assert.match(complaintsAboutWings([upward], [{ ...exception, to: 'src/agent/cluster/gossip' }]).join(), refusal)
  assert.deepEqual(complaintsAboutWings([upward], [exception]), [])
  assert.match(complaintsAboutWings([], [exception]).join(), /needs no exception/)
})

test('a folder of the agent needs a row, and two files need two names', () => {
  assert.deepEqual(complaintsAboutNames(['src/agent/agent.ts', 'src/cli/main.ts', 'src/sim/main.ts']), [])
  assert.match(complaintsAboutNames(['src/agent/attic/box.ts']).join(), /^src\/agent\/attic has no row/)
  assert.match(complaintsAboutNames(['src/cli/box.ts', 'src/agent/cluster/gossip/box.ts']).join(), /have the same name/)
})

test('files that import each other and crowded folders are named', () => {
  const shape = (files: Record<string, string[]>): string[] =>
    complaintsAboutShape(
      new Map(
        Object.entries(files).map(([file, all]) => [file, importsOf(all.map((name) => `import type { T } from './${name}'`).join('\n'))]),
      ),
    )
  assert.deepEqual(shape({ 'x/a': ['b', 'c'], 'x/b': ['c'], 'x/c': [] }), [])
  assert.deepEqual(shape({ 'x/a': ['b'], 'x/b': ['c', 'd'], 'x/c': ['a'], 'x/d': [] }), ['these files import each other: x/a, x/b, x/c'])
  assert.match(shape(Object.fromEntries(Array.from({ length: 30 }, (_, index) => [`x/${index}`, []]))).join(), /^x has 30 source files/)
})

test('a circle is named even if it consists of a late import and a type', () => {
  const imports = new Map([
    ['x/a', importsOf("const { b } = await import('./b')")],
    ['x/b', importsOf("import type { A } from './a'")],
  ])
  assert.deepEqual(complaintsAboutShape(imports), ['these files import each other: x/a, x/b'])
})

test('only the folder of fallbacks may judge an error by a missing call or by its words', () => {
  const guesses = [
    "if (error.params['unknownCall'] !== undefined) return",
    "error.params['unknownCall'] === name",
    "String(error.params['reason']).endsWith('no method')",
    "error.message.includes('too old')",
    "/too old/.test(String(error.params['reason']))",
  ]
  const count = (file: string, lines = guesses): number => complaintsAboutFallbacks(file, lines.join('\n')).length
  assert.equal(count('src/agent/live/topics/a.ts'), guesses.length)
  assert.equal(count('src/agent/cluster/calls/compat/a.ts'), 0)
  assert.equal(count('src/agent/live/topics/a.ts', ["error.code === 'bad-request'", "error.message.includes('--ca-file')"]), 0)
})
