/** The process of `asNobody`. */
import { loadAddon } from '../../system/native/addons.ts'
import { OutputFailure } from '../../system/failures.ts'
import { writeOutput } from '../output.ts'
import { NOBODY, type NobodysOrder, type NobodysResult } from './as-nobody.ts'
import { previewOf, SampleHost, SampleSource, treeOf } from './sample-source.ts'

async function run({ source: given, dest, records, placing = {}, isDryRun }: NobodysOrder): Promise<NobodysResult> {
  const [source, host] = [typeof given === 'string' ? new SampleSource(Buffer.from(given)) : treeOf(given), new SampleHost(records)]
  if (isDryRun !== true) return { files: (await writeOutput(source, dest, { overwrite: true, placing }, host)).files }
  const { preview, refusal } = await previewOf(source, dest, { placing }, host)
  if (refusal !== undefined) throw refusal
  return { preview }
}

// The checkout or Node may be in a folder that only root can read, so the process loads all its code before it changes its user.
try {
  loadAddon('koffi')
} catch {
  // The addon is optional, and outputs work without it.
}
process.setgroups!([])
process.setgid!(NOBODY)
process.setuid!(NOBODY)

const result = await run(JSON.parse(process.argv[2]!) as NobodysOrder).catch((error: unknown) => {
  if (!(error instanceof OutputFailure)) throw error
  return { error: error.refusal === undefined ? `${error.message.split(',')[0]} ${error.path}` : JSON.stringify(error.refusal) }
})
process.stdout.write(JSON.stringify(result))
