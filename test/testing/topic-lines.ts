/** Publishes and reads topics for tests, and checks the invariants of every subscription. */
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { get, type IncomingMessage } from 'node:http'
import type { TestContext } from 'node:test'
import type { Missed, Published } from '#src/agent/live/topics/topic-api.js'
import { until, type Agent } from './cluster.ts'
import type { MessageLine, Notice, TopicList } from '#src/agent/live/topics/topic-schemas.js'

export type Line = MessageLine | Notice

/** `topic` may have a query. */
export async function publish(agent: Agent, topic: string, body: string | Uint8Array, type = 'text/plain'): Promise<Published> {
  const response = await fetch(`http://${agent.http}/v1/topics/${topic}`, { method: 'POST', body, headers: { 'content-type': type } })
  const text = await response.text()
  assert.equal(response.status, 200, text)
  return JSON.parse(text) as Published
}

/** A subscription as JSON lines, once it is ready; `lines` grows. */
export async function subscribe(t: TestContext, agent: Agent, topic: string): Promise<{ lines: Line[]; response: IncomingMessage }> {
  const [response] = (await once(get(`http://${agent.http}/v1/topics/${topic}`, { agent: false }), 'response')) as [IncomingMessage]
  t.after(() => response.destroy())
  const lines: Line[] = []
  let rest = ''
  response.setEncoding('utf8').on('data', (text: string) => {
    const end = text.lastIndexOf('\n') + 1
    if (end > 0) lines.push(...linesOf(rest + text.slice(0, end)))
    rest = end > 0 ? text.slice(end) : rest + text
  })
  await until('the subscription is ready', () => lines.length > 0)
  assert.equal(lines[0]?.type, 'ready', JSON.stringify(lines))
  return { lines, response }
}

/** The whole lines of a text. */
export function linesOf(text: string): Line[] {
  return text
    .split('\n')
    .slice(0, -1)
    .map((line) => JSON.parse(line) as Line)
}

export function messagesIn(lines: readonly Line[]): MessageLine[] {
  return lines.filter((line) => line.type === 'message')
}

export function missedIn(lines: readonly Line[]): Missed[] {
  return lines.filter((line) => line.type === 'missed')
}

/** Waits for a message, and checks that each one up to it was either handed out or named as missed: once, and in order. */
export async function accountedUpTo(lines: () => readonly Line[], lastSeq: number): Promise<void> {
  await until(`message ${lastSeq} is there`, () => messagesIn(lines()).at(-1)?.seq === lastSeq)
  let next = 1
  for (const line of lines()) {
    if (line.type !== 'message' && line.type !== 'missed') continue
    assert.equal(line.type === 'message' ? line.seq : line.from, next)
    next = 1 + (line.type === 'message' ? line.seq : line.to!)
  }
}

/** Waits until an agent knows that so many nodes listen to a pattern. */
export async function knowsListeners(agent: Agent, pattern: string, count: number): Promise<void> {
  await until(`${agent.name} knows ${count} listeners`, async () => {
    const { listeners } = JSON.parse((await agent.cli('topic', 'ls', '--json')).stdout) as TopicList
    return listeners.filter(({ patterns }) => patterns.includes(pattern)).length === count
  })
}

/** Waits until an agent knows that so many nodes publish a topic. */
export async function knowsPublishers(agent: Agent, topic: string, count: number): Promise<void> {
  await until(
    `${agent.name} knows ${count} publishers of ${topic}`,
    async () => (await agent.api<TopicList>('GET', `/v1/topics?pattern=${topic}`)).topics.length === count,
  )
}
