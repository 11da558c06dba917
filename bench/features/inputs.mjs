/** Inputs whose sizes, shapes and bytes all come from a `Random`. Each call gives new bytes, so no tool finds them in a cache. */
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { sampleBytes, sampleText } from '../../dist/test/testing/cluster.js'

/** Lines with small inputs have more runs, because they are cheap and noisy. */
export const RUNS = { small: 3, large: 2 }

/** A whole number within a fifth of `about`. */
export function near(random, about) {
  return Math.round(about * (0.8 + 0.4 * random.float()))
}

/** The runs of a row: first those with an `amount` near `small`, then those near `large`. Each has a `name` of its own. */
export function* smallAndLarge(random, small, large) {
  for (const [kind, about] of Object.entries({ small, large })) {
    const amount = near(random, about)
    for (let run = 0; run < RUNS[kind]; run++) yield { amount, name: `${kind}-${random.uint32()}` }
  }
}

/** Bytes that do not compress. */
export function noise(random, bytes) {
  return sampleBytes(String(random.uint32()), bytes)
}

export function writeNoise(random, path, bytes) {
  writeFileSync(path, noise(random, bytes))
  return path
}

/** Splits a total into so many sizes. Most are small, and a few are a hundred times as large. */
export function unevenSizes(random, count, totalBytes) {
  const weights = Array.from({ length: count }, () => 1000 ** (random.float() ** 2))
  const sum = weights.reduce((a, b) => a + b)
  return weights.map((weight) => Math.ceil((totalBytes * weight) / sum))
}

/** Writes a directory of random depth, in which two files in three are text. Gives the paths of the files. */
export function writeTree(random, path, files, totalBytes) {
  const folders = [path]
  return unevenSizes(random, files, totalBytes).map((bytes, index) => {
    if (random.below(9) === 0) folders.push(join(random.pick(folders), `d${index}`))
    const file = join(random.pick(folders), `${random.uint32().toString(36)}-${index}`)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, random.below(3) === 0 ? noise(random, bytes) : sampleText(file, bytes))
    return file
  })
}

/** Inserts a few bytes at so many places of a file. */
export function edit(random, path, places) {
  const bytes = readFileSync(path)
  const cuts = [0, ...Array.from({ length: places }, () => random.below(bytes.length)).toSorted((a, b) => a - b)]
  const parts = cuts.map((cut, at) => bytes.subarray(cut, cuts[at + 1]))
  writeFileSync(path, Buffer.concat(parts.flatMap((part, at) => (at === 0 ? [part] : [noise(random, 1 + random.below(60)), part]))))
}
