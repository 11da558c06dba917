/**
 * Measures the size of the difference between two builds of a layer, and the cost of making and applying it, beside general tools for
 * differences. Prints a JSON line for each pair of layers, and a table. See README.md.
 *
 *   node bench/images/layers.mjs [--images FOLDER] [--runs 3] [OLDER.gz NEWER.gz]…
 */
import { spawnSync } from 'node:child_process'
import { closeSync, existsSync, mkdtempSync, openSync, readFileSync, readSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'
import { memoryOf, round, table as markdown } from '../bed.mjs'
import { compress, nodeApplication, webApplication } from './builds.mjs'

const root = fileURLToPath(new URL('../..', import.meta.url))
const { DifferenceThreads } = await import(join(root, 'dist/agent/transfer/differences/difference-threads.js'))

const { values, positionals } = parseArgs({
  options: { images: { type: 'string' }, runs: { type: 'string', default: '3' } },
  allowPositionals: true,
})
const work = mkdtempSync(join(tmpdir(), 'polycast-layers-'))
const signal = new AbortController().signal
const rows = []
try {
  for (const pair of positionals.length > 0 ? givenPairs() : allPairs()) {
    const row = await measure(pair)
    rows.push(row)
    process.stdout.write(`${JSON.stringify(row)}\n`)
    if (pair.isMade) for (const file of [pair.older, pair.newer]) rmSync(file)
  }
  process.stdout.write(table())
} finally {
  rmSync(work, { recursive: true })
}

/** One after the other, since each takes much room on the disk. */
function* allPairs() {
  yield* warPairs()
  yield* nodePairs()
}

function givenPairs() {
  const pairs = []
  for (let i = 0; i + 1 < positionals.length; i += 2) {
    pairs.push({ name: basename(positionals[i + 1]), compressor: '', older: positionals[i], newer: positionals[i + 1] })
  }
  return pairs
}

function* warPairs() {
  const tars = webApplication(values.images).builds.map((layers) => layers.at(-1))
  yield* compressed('web application', tars)
}

function* nodePairs() {
  const tars = nodeApplication(work, (why) => notMeasured('layers of a Node application', why))
  if (tars !== undefined) yield* compressed('Node application', tars)
}

/** Both builds by each compressor that there is; `go` compresses as `docker push` does up to Go 1.26. */
function* compressed(name, tars) {
  const go = join(work, 'go-gzip')
  const source = join(root, 'bench/images/gzip.go')
  const hasGo = existsSync(go) || spawnSync('go', ['build', '-o', go, source], { env: { ...process.env, GO111MODULE: 'off' } }).status === 0
  const compressors = { go: [go], gzip: ['gzip', '-6n'], pigz: ['pigz', '-6n'] }
  for (const [compressor, [program, ...args]] of Object.entries(compressors)) {
    if (compressor === 'go' ? !hasGo : spawnSync(program, ['--version']).error !== undefined) {
      notMeasured(`${name}, ${compressor}`, 'it is not installed')
      continue
    }
    const [older, newer] = tars.map((tar, i) => {
      const blob = join(work, `${compressor}-${i}.gz`)
      compress([program, ...args], tar, blob)
      return blob
    })
    yield { name, compressor, older, newer, isMade: true }
  }
}

function notMeasured(what, why) {
  process.stderr.write(`NOT MEASURED: ${what}: ${why}\n`)
}

async function measure({ name, compressor, older, newer }) {
  const differences = new DifferenceThreads({ directory: join(work, 'scratch'), keepFreeBytes: 0 })
  const blob = readFileSync(newer)
  const difference = []
  const made = await costOf(async () => {
    for await (const bytes of differences.make(bytesOf(older), bytesOf(newer), { maxBytes: Infinity, signal })) difference.push(bytes)
  })
  const bytes = difference.reduce((sum, { length }) => sum + length, 0)
  const applied = []
  for (let run = 0; run < Number(values.runs); run++) {
    let firstMs
    const begun = performance.now()
    const cost = await costOf(async () => {
      let at = 0
      for await (const piece of differences.apply(bytesOf(older), difference, { blobBytes: blob.length, signal })) {
        firstMs ??= performance.now() - begun
        const isRight = blob.compare(piece.bytes, 0, piece.bytes.length, at, at + piece.bytes.length) === 0
        if (!isRight || piece.offset !== at) throw new Error(`wrong bytes at ${at} of ${newer}`)
        at += piece.bytes.length
      }
      if (at !== blob.length) throw new Error(`${at} bytes of ${newer}`)
    })
    applied.push({ ...cost, firstMs: Math.round(firstMs) })
  }
  await differences.close()
  const best = applied.toSorted((a, b) => a.cpuSec - b.cpuSec)[0]
  return {
    name,
    compressor,
    blobBytes: blob.length,
    bytes,
    part: bytes / blob.length,
    make: made,
    apply: {
      ...best,
      firstMs: Math.min(...applied.map(({ firstMs }) => firstMs)),
      mbPerCpuSec: Math.round(blob.length / 1e6 / best.cpuSec),
    },
    others: { xdelta3: otherTool('xdelta3', older, newer), zstd: otherTool('zstd', older, newer) },
  }
}

/** Time, CPU time of all threads, and the peak memory above the level before. */
async function costOf(work_) {
  // Resets the process's peak memory in Linux.
  writeFileSync('/proc/self/clear_refs', '5')
  const before = process.memoryUsage.rss()
  const cpu = process.cpuUsage()
  const begun = performance.now()
  await work_()
  const { user, system } = process.cpuUsage(cpu)
  const { rss: peak } = memoryOf(process.pid)
  return { sec: round((performance.now() - begun) / 1000), cpuSec: round((user + system) / 1e6), moreMb: Math.round((peak - before) / 1e6) }
}

/** The difference that another tool makes for the same blobs. Undefined if it is not installed. */
function otherTool(tool, older, newer) {
  const target = join(work, 'other')
  const args =
    tool === 'zstd'
      ? ['-q', '-f', '--long=31', `--patch-from=${older}`, newer, '-o', target]
      : ['-e', '-f', '-D', '-B', '1073741824', '-s', older, newer, target]
  if (spawnSync(tool, args).status !== 0) return undefined
  const { size } = statSync(target)
  rmSync(target)
  return size
}

/** Yields a file's bytes in one reused buffer. A Node stream would leave many buffers to be collected. */
async function* bytesOf(path) {
  const buffer = Buffer.alloc(0x40000)
  const file = openSync(path)
  try {
    for (let count = readSync(file, buffer); count > 0; count = readSync(file, buffer)) yield buffer.subarray(0, count)
  } finally {
    closeSync(file)
  }
}

function table() {
  const percent = (bytes, of) => (bytes === undefined ? '–' : `${((100 * bytes) / of).toPrecision(3)} %`)
  const lines = rows.map(({ name, compressor, blobBytes, bytes, make, apply, others }) => [
    `${name} ${compressor}`,
    (blobBytes / 1e6).toFixed(1),
    percent(bytes, blobBytes),
    percent(others.xdelta3, blobBytes),
    percent(others.zstd, blobBytes),
    make.cpuSec,
    make.moreMb,
    apply.cpuSec,
    apply.mbPerCpuSec,
    apply.firstMs,
    apply.moreMb,
  ])
  const heads = [
    'layer',
    'MB',
    'difference',
    'xdelta3',
    'zstd',
    'make, CPU s',
    'MB more',
    'apply, CPU s',
    'MB per CPU s',
    'first piece, ms',
    'MB more',
  ]
  return markdown(heads, lines)
}
