/** The entry of a thread that makes or applies differences between layers. One job takes seconds of a core. */
import { serveThread } from '../../../system/threads/serve-thread.ts'
import type { Scratch } from './older-blob.ts'
import { DifferenceJobs } from './difference-jobs.ts'

serveThread((scratch: Scratch) => new DifferenceJobs(scratch))
