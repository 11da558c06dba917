/** Calls to other nodes, one level above their frames (`LinkCalls`): it finds the link. A call to this node stays in the main thread. */
import { makeCall, type CalledNode, type OutgoingCall } from './call-checks.ts'
import { LinkCalls, type CallHandler } from './link-calls.ts'
import type { Link } from './link.ts'

export interface NodeCallsHost {
  readonly name: string
  readonly dial: (address: string, name?: string) => Promise<Link>
  /** Answers the calls that come to this node. */
  readonly serve: CallHandler
}

export class NodeCalls {
  /** For calls on a link that the caller has already. */
  readonly onLinks: LinkCalls
  readonly #host: NodeCallsHost

  constructor(host: NodeCallsHost) {
    this.#host = host
    this.onLinks = new LinkCalls(host.name, host.serve)
  }

  /** See `DataPlane.call`. */
  call(call: OutgoingCall, signal?: AbortSignal): Promise<unknown> {
    const reach = async (): Promise<CalledNode> => {
      const link = await this.#host.dial(call.address, call.member)
      return { name: link.name, identity: link.peer?.identity, send: (ended) => this.onLinks.call(link, call.method, call.params, ended) }
    }
    return makeCall(call, reach, signal)
  }
}
