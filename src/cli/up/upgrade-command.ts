/** `polycast upgrade`: a rolling, standing delivery of new executables, with one order for each processor. */
import { createHash } from 'node:crypto'
import { readFile } from 'node:fs/promises'
import { milliseconds } from '../arguments/duration.ts'
import type { Context } from '../client/context.ts'
import { failure, INTERRUPTED } from '../client/failure.ts'
import { sendWith, type SendOptions } from '../send/send.ts'

export interface UpgradeOptions extends SendOptions {
  readonly trial?: string
  readonly downgrade?: boolean
}

interface Executable {
  readonly file: string
  readonly processor: string
  readonly version: string
  readonly sha256: string
}

/** By `e_machine`, which is at this offset of an ELF header. */
const PROCESSORS: Readonly<Record<number, string>> = { 62: 'x64', 183: 'arm64' }
const MACHINE_OFFSET = 18
/** The executable carries the package.json of its package, which begins like this. */
const PACKAGE_START = '{\n  "name": "polycast",\n  "version": "'

/** Runs the command, and returns its exit code. */
export async function upgrade(context: Context, files: readonly string[], options: UpgradeOptions): Promise<number> {
  const trialMs = await milliseconds('--trial', options.trial ?? '30s')
  if (trialMs < 1000 || trialMs > 3_600_000) throw await failure('usage', { reason: '--trial must be from 1s to 1h.' })
  const executables: Executable[] = []
  for (const file of files) {
    const found = await examine(file)
    const other = executables.find(({ processor, version }) => processor === found.processor || version !== found.version)
    const clash = other?.version === found.version ? `are both for ${found.processor}` : 'have different versions'
    if (other !== undefined)
      throw await failure('usage', { reason: `${other.file} and ${file} ${clash}. Give one executable for each processor.` })
    executables.push(found)
  }
  let exitCode = 0
  // This machine is usually a seed, and seeds come last.
  for (const { file, ...facts } of executables.toSorted(
    (a, b) => Number(a.processor === process.arch) - Number(b.processor === process.arch),
  )) {
    const otherProcessors = executables.flatMap(({ processor }) => (processor === facts.processor ? [] : processor))
    const asProgram = { ...facts, trialMs, otherProcessors, mayDowngrade: options.downgrade || undefined }
    const name = `polycast-${facts.version}-linux-${facts.processor}`
    const code = await sendWith(context, file, { ...options, name, asProgram, mode: '0700', here: true, standing: true, skipAbsent: true })
    if (code === INTERRUPTED) return code
    exitCode ||= code
  }
  return exitCode
}

/** Reads the processor and the version from the file itself, because it may not run on this machine. Errors: usage. */
async function examine(file: string): Promise<Executable> {
  const bytes = await readFile(file).catch(async (error: unknown) => {
    const { explainError } = await import('../../system/errno.ts')
    throw await failure('usage', { reason: `${file} cannot be read: ${explainError(error)}.` })
  })
  const isElf = bytes.length > MACHINE_OFFSET + 2 && bytes.toString('latin1', 0, 4) === '\x7fELF'
  const processor = isElf ? PROCESSORS[bytes.readUInt16LE(MACHINE_OFFSET)] : undefined
  for (let at = bytes.indexOf(PACKAGE_START); processor !== undefined && at >= 0; at = bytes.indexOf(PACKAGE_START, at + 1)) {
    const start = at + PACKAGE_START.length
    // The executable also has this very code, in which no version follows.
    const [version] = /^\d+\.\d+\.[\w.+-]+(?=")/.exec(bytes.toString('latin1', start, start + 64)) ?? []
    if (version !== undefined) return { file, processor, version, sha256: createHash('sha256').update(bytes).digest('hex') }
  }
  throw await failure('usage', { reason: `${file} is not an executable of Polycast, such as polycast-VERSION-linux-x64.` })
}
