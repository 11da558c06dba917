/** An agent of this build that delivers to the installation under test, and can hold a transfer back while that one is upgraded. */
import assert from 'node:assert/strict'
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import type { DeliveryInfo } from '#src/agent/deliveries/orders/delivery-info.js'
import { hashOf, MIB, sampleBytes, sha256, until, type Agent, type CliResult, type Cluster } from '../../testing/cluster.ts'
import { askDistantApi } from '../../testing/distant-api.ts'

/** The standard output of a command that must succeed. */
export async function succeed(command: Promise<CliResult>): Promise<string> {
  const { code, stdout, stderr } = await command
  assert.equal(code, 0, `${stderr}\n${stdout}`)
  return stdout
}

export class Sender {
  readonly #cluster: Cluster
  readonly #agent: Agent
  readonly #member: string
  readonly #folder: string

  /** `folder` is the member's first destination root, as this process sees it. */
  constructor(cluster: Cluster, agent: Agent, member: string, folder: string) {
    this.#cluster = cluster
    this.#agent = agent
    this.#member = member
    this.#folder = folder
  }

  /** Waits until the member is alive with that version. */
  async sees(version: string): Promise<void> {
    await until(`${this.#member} runs ${version}`, async () => {
      const { members } = await this.#ask<MemberList>('GET', '/v1/members')
      return members.some((member) => member.name === this.#member && member.status === 'alive' && member.version === version)
    })
  }

  /** Delivers a file called `name`, and compares the copy. */
  async deliver(name: string): Promise<void> {
    await this.#complete(await this.#begin(name), name)
  }

  /** Begins a delivery that would take minutes, and waits for its first bytes. The returned function lets it end, and compares the copy. */
  async beginSlowly(name: string): Promise<() => Promise<void>> {
    await this.#limitUpload('16KiB')
    const id = await this.#begin(name)
    await until('the first bytes arrive', async () => (await this.#delivery(id)).members.some(({ haveBytes }) => haveBytes > 0))
    return async () => {
      await this.#limitUpload('0')
      await this.#complete(id, name)
    }
  }

  /** The member has the file that was delivered under this name. */
  async assertKept(name: string): Promise<void> {
    assert.equal(await hashOf(`${this.#folder}/${name}`), sha256(bytesOf(name)))
  }

  /** Returns the id of the delivery. */
  async #begin(name: string): Promise<string> {
    const order = { source: await this.#cluster.file(name, bytesOf(name)), selector: `name=${this.#member}` }
    return (await this.#ask<DeliveryInfo>('POST', '/v1/deliveries?reply=start', order)).id
  }

  async #complete(id: string, name: string): Promise<void> {
    await until(`${name} is delivered`, async () => (await this.#delivery(id)).state !== 'running')
    const delivery = await this.#delivery(id)
    assert.equal(delivery.state, 'done', JSON.stringify(delivery))
    await this.assertKept(name)
  }

  #delivery(id: string): Promise<DeliveryInfo> {
    return this.#ask('GET', `/v1/deliveries/${id}`)
  }

  #limitUpload(upload: string): Promise<object> {
    return this.#ask('PUT', '/v1/rates', { upload })
  }

  async #ask<T extends object>(method: string, route: string, body?: unknown): Promise<T> {
    const agent = this.#agent
    const answer = await (agent.launcher.length > 0 ? askDistantApi<T>(agent, method, route, body) : agent.api<T>(method, route, body))
    assert.ok(!('error' in answer), JSON.stringify(answer))
    return answer
  }
}

function bytesOf(name: string): Buffer {
  return sampleBytes(name, 8 * MIB)
}
