/** The entry of the data plane's thread. */
import { serveThread } from '../threads/serve-thread.ts'
import { DataNode } from './data-node.ts'
import type { DataNodeOwner, WorkerOptions } from './data-plane-protocol.ts'

serveThread<WorkerOptions, DataNodeOwner>((options, owner) => new DataNode(options, owner))
