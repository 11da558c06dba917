/** The entry of the thread that the tests of threads start. */
import { serveThread } from '../serve-thread.ts'
import { SampleService, type SampleOwner, type SampleSettings } from './sample-service.ts'

serveThread<SampleSettings, SampleOwner>((settings, owner) => new SampleService(settings, owner))
