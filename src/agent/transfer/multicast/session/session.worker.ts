/** The entry of the thread of multicast sessions. Senders block it while they pace, so it runs nothing else. */
import { serveThread } from '../../../../system/threads/serve-thread.ts'
import { SessionHost } from './session-host.ts'

serveThread(() => new SessionHost())
