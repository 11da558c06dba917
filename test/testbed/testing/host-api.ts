/** Questions to the API of an agent on a host of a LAN. */
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import type { ContentList } from '#src/agent/api/http/schemas/schemas.js'
import { until, type Agent } from '../../testing/cluster.ts'
import { askDistantApi, distantText } from '../../testing/distant-api.ts'

export async function membersOf(agent: Agent): Promise<MemberList['members']> {
  return (await askDistantApi<MemberList>(agent, 'GET', '/v1/members')).members
}

/** All metrics without labels. */
export async function metricsOf(agent: Agent): Promise<ReadonlyMap<string, number>> {
  const lines = (await distantText(agent, 'GET', '/metrics')).split('\n')
  return new Map(lines.map((line) => line.split(' ')).map(([name = '', value]) => [name, Number(value)]))
}

/** The bytes that an agent has of its contents that are not complete. */
export async function partialBytes(agent: Agent): Promise<number> {
  const { contents } = await askDistantApi<ContentList>(agent, 'GET', '/v1/contents')
  return contents.reduce((sum, { state, haveBytes }) => sum + (state === 'partial' ? haveBytes : 0), 0)
}

/** Sets an agent's upload rate, as `polycast rate` does; `0` is no limit. */
export async function limitUpload(agent: Agent, rate: string): Promise<void> {
  await askDistantApi(agent, 'PUT', '/v1/rates', { upload: rate })
}

/** Waits until each of these agents sees each other one alive. */
export async function allAlive(agents: readonly Agent[]): Promise<void> {
  for (const agent of agents) {
    await until(`${agent.name} sees ${agents.length} members alive`, async () => {
      const alive = (await membersOf(agent)).filter(({ status }) => status === 'alive').map(({ name }) => name)
      return agents.every(({ name }) => alive.includes(name))
    })
  }
}
