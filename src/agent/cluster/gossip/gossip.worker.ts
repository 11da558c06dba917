/** The entry of gossip's thread. */
import { serveThread } from '../../../system/threads/serve-thread.ts'
import { GossipNode } from './gossip-node.ts'
import type { GossipOwner, GossipWorkerOptions } from './gossip-protocol.ts'

serveThread<GossipWorkerOptions, GossipOwner>((options, owner) => new GossipNode(options, (events) => owner.tell('receive', events)))
