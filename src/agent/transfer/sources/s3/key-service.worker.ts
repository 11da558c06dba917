/** The entry of the thread that asks AWS's credential providers for keys. */
import { serveThread } from '../../../../system/threads/serve-thread.ts'
import { KeyService } from './key-service.ts'

serveThread(() => new KeyService())
