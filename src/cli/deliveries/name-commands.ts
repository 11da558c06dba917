/** `polycast name`, and the commands that take `name:NAME` for a content of the cluster. */
import type { NameChange } from '../../agent/deliveries/catalog/catalog-api.ts'
import type { Context } from '../client/context.ts'
import { failure } from '../client/failure.ts'
import { formatTable, formatTime, printable, shortId } from '../terminal/formatting.ts'
import { findOnlyContent } from '../client/find-by-name.ts'

interface ChangeOptions {
  readonly if?: string
}

const NAME_SOURCE = 'name:'

/** `name set`. */
export async function setName(context: Context, name: string, given: string, options: ChangeOptions): Promise<void> {
  const body = { content: await contentOfCluster(context, given), if: options.if }
  showChange(context, await context.api.json('PUT /v1/names/{name}', { path: await namePath(name), body }))
}

/** `name rm`. */
export async function removeName(context: Context, name: string, options: ChangeOptions): Promise<void> {
  showChange(context, await context.api.json('DELETE /v1/names/{name}', { path: await namePath(name), query: { if: options.if } }))
}

/** `name show`. */
export async function showName(context: Context, name: string): Promise<void> {
  const info = await context.api.json('GET /v1/names/{name}', { path: await namePath(name) })
  context.report(
    info,
    () => `name     ${info.name}\ncontent  ${info.contentId}\nset      ${formatTime(info.setAt)} at ${printable(info.setBy)}\n`,
  )
}

/** `name ls`. */
export async function listNames(context: Context): Promise<void> {
  const { names } = await context.api.json('GET /v1/names')
  const rows = names.map(({ name, contentId, setAt, setBy }) => [name, shortId(contentId), formatTime(setAt), setBy])
  context.report({ names }, () => formatTable(['NAME', 'CONTENT', 'SET', 'AT'], rows))
}

/** `content pin --copies`; without a number `content unpin --copies`. */
export async function pinCopies(context: Context, ids: readonly string[], copies: string | undefined): Promise<void> {
  if (copies !== undefined && !/^[1-9]\d{0,8}$/.test(copies))
    throw await failure('usage', { reason: `--copies ${copies} is not a number above 0.` })
  for (const given of ids) {
    const path = { id: await contentOfCluster(context, given) }
    const { contentId, members } = await (copies === undefined
      ? context.api.json('DELETE /v1/contents/{id}/copies', { path })
      : context.api.json('PUT /v1/contents/{id}/copies', { path, body: { copies: Number(copies) } }))
    context.report(
      { contentId, members },
      () => `${contentId} ${copies === undefined ? 'not pinned' : 'pinned'} on ${printable(members.join(', '))}\n`,
    )
  }
}

/** The content id for a source `name:NAME`; any other source stays as it is. Errors: name-invalid, name-not-found. */
export async function resolveName({ api }: Context, source: string): Promise<string> {
  if (!source.startsWith(NAME_SOURCE)) return source
  return (await api.json('GET /v1/names/{name}', { path: await namePath(source) })).contentId
}

/** Resolves a name or an id. An id may be of any node, but a content's own name must be known on this one. */
async function contentOfCluster(context: Context, given: string): Promise<string> {
  const id = await resolveName(context, given)
  return /^[0-9a-f]{8,64}$/i.test(id) ? id : (await findOnlyContent(context, id)).id
}

async function namePath(name: string): Promise<{ name: string }> {
  // A URL cannot carry these: they would ask for another route.
  if (/^\.{0,2}$|\p{Surrogate}/u.test(name)) throw await failure('name-invalid', { name })
  return { name }
}

function showChange(context: Context, change: NameChange): void {
  const { name, contentId, before, keptBy } = change
  const earlier = before === undefined || before === contentId ? '' : ` (was ${shortId(before)})`
  context.report(change, () => `${name} ${contentId === undefined ? 'removed' : `stands for ${contentId}`}${earlier}\n`)
  if (keptBy?.length === 1)
    context.note(`polycast: only ${printable(keptBy.join())} has this change so far; it is lost with that node's disk\n`)
}
