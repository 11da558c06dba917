/** Refuses the rules of an order that do not do what they were written for. Receivers check them again against their own files. */
import { stat } from 'node:fs/promises'
import { basename } from 'node:path'
import { allows } from '../../../../core/lib/hazards/hazard-table.ts'
import { misreadingsOf, refusalOf } from '../../../../core/lib/hazards/misread-rules.ts'
import { nativePath } from '../../../../system/files/native-path.ts'
import { EVERY_ENTRY, Selection } from '../../../../outputs/selection.ts'
import { fail } from '../../../../system/errors.ts'
import { entriesBelow, type WalkedEntry } from '../../../../system/files/name-walk.ts'
import { IGNORE_FILE, pathsOf } from '../../../../outputs/source-choice.ts'
import type { SendOrder } from '../order-requests.ts'

export type RuledOrder = Pick<SendOrder, 'exclude' | 'sources' | 'dest' | 'placing' | 'release' | 'allow'>

/**
 * `rules` are all rules of the order. `directory` is the source if that is a path. It is walked only if a rule may be misread.
 * Errors: usage, exclusion-misread.
 */
export async function checkRules(rules: readonly string[], directory: string | undefined, order: RuledOrder): Promise<void> {
  const { exclude = [], sources, dest = '', placing, release } = order
  const own = sources === undefined ? rules : rules.slice(0, rules.lastIndexOf(EVERY_ENTRY))
  if (directory !== undefined && exclude.length > 0 && own.length > 0 && own.every((rule) => rule.startsWith('!'))) {
    const advice = "To send nothing else, add --exclude '*' --include '*/' before it."
    throw fail('usage', { reason: `--include makes an exception to --exclude or ${IGNORE_FILE}, and nothing is excluded. ${advice}` })
  }
  if (allows(order, 'exclusion-misread')) return
  // A faint doubt is not worth a walk of the source, and only its receivers could lose a file.
  const misreadings = misreadingsOf(own, [directory ?? '', dest]).filter(({ doubt }) => doubt !== 'faint')
  const suspects = misreadings.map((misreading) => ({
    misreading,
    whole: new Selection(misreading.asName),
    isReal: false,
    // The first file that each meant pattern would have kept back.
    parts: misreading.meant.map((pattern) => ({ selection: new Selection([pattern]), sent: undefined as string | undefined })),
  }))
  if (suspects.length === 0) return
  const selection = new Selection(rules)
  for await (const { path, isDirectory } of directory === undefined ? [] : entriesOf(directory, order, selection))
    for (const suspect of suspects) {
      suspect.isReal ||= suspect.whole.excludes(path, isDirectory)
      for (const part of suspect.parts)
        if (part.selection.excludes(path, isDirectory) && !selection.excludes(path, isDirectory)) part.sent ??= path
    }
  const isRemoving = release !== true && (placing?.delete === true || placing?.replace === true)
  for (const { misreading, parts } of suspects.filter(({ isReal }) => !isReal)) {
    const sent = parts.flatMap((part) => part.sent ?? [])
    if (sent.length >= (misreading.doubt === 'words' ? parts.length : 1))
      throw fail('exclusion-misread', refusalOf(misreading, `${sent[0]}, which would be sent`))
    if (isRemoving && misreading.doubt === 'sure') throw fail('exclusion-misread', refusalOf(misreading, 'any file from removal'))
  }
}

async function* entriesOf(directory: string, order: RuledOrder, selection: Selection): AsyncGenerator<WalkedEntry> {
  for (const source of pathsOf(directory, order)) {
    const name = order.sources === undefined ? '' : basename(source)
    // The listing reports a source that is missing.
    if (name !== '') yield { path: name, isDirectory: (await stat(nativePath(source)).catch(() => undefined))?.isDirectory() === true }
    for await (const entries of entriesBelow(source, (path) => !selection.excludes(path, true), name && `${name}/`)) yield* entries
  }
}
