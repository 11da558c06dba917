/** The process of `asNobody`. */
import { OutputFailure } from '../failures.ts'
import { writeOutput } from '../output.ts'
import type { NobodysOrder, NobodysResult } from './as-nobody.ts'
import { previewOf, SampleHost, SampleSource, treeOf } from './sample-source.ts'

async function run({ source: given, dest, records, placing = {}, isDryRun }: NobodysOrder): Promise<NobodysResult> {
  const [source, host] = [typeof given === 'string' ? new SampleSource(Buffer.from(given)) : treeOf(given), new SampleHost(records)]
  if (isDryRun !== true) return { files: (await writeOutput(source, dest, { overwrite: true, placing }, host)).files }
  const { preview, refusal } = await previewOf(source, dest, { placing }, host)
  if (refusal !== undefined) throw refusal
  return { preview }
}

const result = await run(JSON.parse(process.argv[2]!) as NobodysOrder).catch((error: unknown) => {
  if (!(error instanceof OutputFailure)) throw error
  return { error: error.refusal === undefined ? `${error.message.split(',')[0]} ${error.path}` : JSON.stringify(error.refusal) }
})
process.stdout.write(JSON.stringify(result))
