/** Finds out what an agent holds: contents, temporary files, descriptors and threads. */
import fs from 'node:fs'
import path from 'node:path'
import type { ContentList, DeliveryList } from '#src/agent/api/http/schemas/schemas.js'
import type { Inventory, Usage } from '../history.ts'
import type { Member } from './member.ts'
import { unlessGone } from './place.ts'

const TEMPORARY_FILE = /\.polycast-(?!releases\.json)[^/]*$|\.tmp$/
const FILE_OF_A_TRANSFER = /\/(sources|files|contents)\/|\(deleted\)/

export function usageOf(member: Member): Usage {
  return { descriptors: openFilesOf(member).length, threads: fs.readdirSync(`/proc/${member.agent.pid}/task`).length }
}

/** Collects the garbage first. That call also keeps the data plane's thread running, whose end would hide its leaks. */
export async function inventoryOf(member: Member, before: Usage): Promise<Inventory> {
  await member.call('POST', '/v1/gc')
  const { contents } = (await member.call<Partial<ContentList>>('GET', '/v1/contents')) ?? {}
  const { deliveries } = (await member.call<Partial<DeliveryList>>('GET', '/v1/deliveries')) ?? {}
  const entries = entriesOf(member.agent.dataDirectory)
  const folders = entries.filter((entry) => path.dirname(entry) === 'contents')
  return {
    member: member.name,
    temporaryFiles: entries.filter((entry) => TEMPORARY_FILE.test(entry)),
    store: [
      ...(deliveries?.filter(({ endedAt }) => endedAt === undefined).map(({ id }) => `the running delivery ${id}`) ?? [
        'no list of deliveries',
      ]),
      ...(contents?.map(({ id, name, state, kept }) => `${name} (${id.slice(0, 12)}, ${state}, ${kept})`) ?? ['no list of contents']),
      ...(contents?.length === 0 ? folders : []),
    ],
    openFiles: openFilesOf(member).filter((target) => FILE_OF_A_TRANSFER.test(target)),
    before,
    after: usageOf(member),
  }
}

function openFilesOf({ agent }: Member): string[] {
  const folder = `/proc/${agent.pid}/fd`
  return fs.readdirSync(folder).flatMap((descriptor) => unlessGone(() => fs.readlinkSync(path.join(folder, descriptor))) ?? [])
}

function entriesOf(folder: string): string[] {
  return unlessGone(() => fs.readdirSync(folder, { recursive: true, encoding: 'utf8' })) ?? entriesOf(folder)
}
