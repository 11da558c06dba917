/**
 * Runs tests on the Node that the binary includes. It comes from the npm registry, and is kept in .work/.
 *
 * It repeats only the tests that can show a difference between versions of Node, which `touchesNode` chooses. Code that only computes is
 * covered by the simulated scenarios, whose traces must be the same on each Node.
 */
import { existsSync, readFileSync } from 'node:fs'
import path from 'node:path'
import { NODE_VERSION } from '#src/ssh/operator/program/pinned-packages.js'
import { fetchNode } from '../packaging/runtime.ts'
import { checkSameTraces } from './built.ts'
import { runChild } from './child.ts'
import { addResults, notRun, type Context, type PartResult } from './part.ts'
import { findPureTests, findTestFiles, runEach, runPure } from './test-files.ts'

/** The shortest process test, in which an agent starts and ends, and two that deliver. */
const PROCESS_TESTS = ['test/smoke/quiet-start.test.ts', 'test/smoke/deliver.test.ts', 'test/features/compression.test.ts']

/** Node's modules for connections and threads. */
const CHANNELS = /'node:(?:dgram|dns|http|http2|https|net|tls|worker_threads)[/']/
/** Node's other modules that reach the system, the engine or a built-in library. Those left out, such as `path`, are plain JavaScript. */
const SYSTEM = /'node:(?:child_process|crypto|fs|inspector|module|os|stream|tty|v8|vm|zlib)[/']/
/** The modules through which the project reaches addons, WebAssembly and threads. */
const BRIDGES = /\/(?:blake-hash|c-library|native-calls|web-assembly|worker-thread)(?:\.ts)?'/

/** Runs the pure tests that touch Node, deliveries and some scenarios. */
export async function runOnBinaryNode(context: Context): Promise<PartResult> {
  const node = await findNode(context)
  if ('reason' in node) return notRun(node.reason)
  const pure = findPureTests(context).filter((file) => file.startsWith('src/') && touchesNode(path.join(context.root, file)))
  const processes = findTestFiles(context, 'test').filter((file) => PROCESS_TESTS.includes(file))
  const runs = [runEach(context, processes, node.binary), checkSameTraces(context, node.binary), runPure(context, pure, node.binary)]
  return addResults(await Promise.all(runs))
}

/**
 * Whether the module of the test's name imports one of the modules above, or the test itself imports one of `CHANNELS`. The test's other
 * imports do not count, since most tests make their inputs with `fs` or `crypto`.
 */
function touchesNode(test: string): boolean {
  const tested = codeOf(test.replace(/(?:\.slow)?\.test\.ts$/, '.ts'))
  return [CHANNELS, SYSTEM, BRIDGES].some((modules) => modules.test(tested)) || CHANNELS.test(codeOf(test))
}

/** A source without its imports of types. Empty if there is no such file. */
function codeOf(file: string): string {
  return existsSync(file) ? readFileSync(file, 'utf8').replaceAll(/^import type .*/gm, '') : ''
}

/** @returns the binary's path, or why there is none. */
async function findNode(context: Context): Promise<{ readonly binary: string } | { readonly reason: string }> {
  const fetched = await fetchNode(context.root, NODE_VERSION, `${process.platform}-${process.arch}`).catch((error: Error) => error)
  if (fetched instanceof Error) return { reason: `npm could not fetch Node ${NODE_VERSION}: ${fetched.message.split('\n', 3).join(' ')}` }
  const { binary } = fetched
  const works = await runChild(binary, ['--version'], { cwd: context.root, limitMs: 10_000 })
  if (works.status !== 0) return { reason: `${binary} does not run here: ${works.output.trim()}` }
  return { binary }
}
