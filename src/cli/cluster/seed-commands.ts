/** `polycast seed add` and `remove`: make a running member a seed, or a plain member again. */
import type { SeedChange } from '../../agent/security/trust/seed-messages.ts'
import type { Context } from '../client/context.ts'
import { printable } from '../terminal/formatting.ts'

/** Runs `seed add`. */
export async function addSeed(context: Context, name: string): Promise<void> {
  const change = await context.api.json('PUT /v1/seeds/{name}', { path: { name } })
  context.report(change, () => `${printable(name)} is a seed ${change.isChanged ? 'now' : 'already'}; ${seedsText(change)}\n`)
  if (change.isChanged && change.hasHadKey) context.note(`${printable(name)} has the authority's key: protect it like the other seeds\n`)
}

/** Runs `seed remove`. */
export async function removeSeed(context: Context, name: string): Promise<void> {
  const change = await context.api.json('DELETE /v1/seeds/{name}', { path: { name } })
  const shown = printable(name)
  context.report(change, () => `${shown} is ${change.isChanged ? 'a plain member now' : 'not a seed'}; ${seedsText(change)}\n`)
  if (!change.hasHadKey) return
  context.note(`${shown} once had the authority's key. It is deleted there, but backups and images of that disk may have it.\n`)
  context.note('if you cannot trust those, replace the authority: polycast ca rotate, and then polycast ca rotate --forget\n')
}

function seedsText({ seeds }: SeedChange): string {
  if (seeds.length === 0) return 'no seed is alive'
  return `${seeds.length === 1 ? 'the only live seed is' : 'the live seeds are'} ${seeds.map(printable).join(', ')}`
}
