/** The entry of a lane's thread. */
import { serveThread } from '../../../../../system/threads/serve-thread.ts'
import { Lane } from './lane.ts'

serveThread((writeTurns: SharedArrayBuffer | undefined, _owner, signs) => new Lane(signs, writeTurns))
