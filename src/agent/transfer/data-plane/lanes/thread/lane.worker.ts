/** The entry of a lane's thread. */
import { serveThread } from '../../../../base/threads/serve-thread.ts'
import { Lane } from './lane.ts'

serveThread((_settings, _owner, signs) => new Lane(signs))
