/** The entry of the data plane's thread. */
import { serveThread } from '../../../system/threads/serve-thread.ts'
import { DataNode } from './data-node.ts'
import type { DataNodeOwner, NodeSettings } from './data-plane-protocol.ts'

serveThread<NodeSettings, DataNodeOwner>((options, owner) => new DataNode(options, owner))
