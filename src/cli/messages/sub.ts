/** `polycast sub`. */
import type { Missed } from '../../agent/live/topics/topic-api.ts'
import { onAbort, unlessAborted } from '../../system/waiting.ts'
import type { Context } from '../client/context.ts'
import { milliseconds, timeOrAgo } from '../arguments/duration.ts'
import { INTERRUPTED } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'
import { messagesOf, type Message, type Run } from '../topics/message.ts'
import { describeMissed, describeWaiting, Subscriber, type SubscribeOptions } from '../topics/subscriber.ts'
import { JobRunner } from './job-runner.ts'
import { whenReaderHasGone } from './output-reader.ts'

interface SubOptions extends Pick<SubscribeOptions, 'last' | 'lastPerKey' | 'from' | 'since' | 'slow' | 'as'> {
  readonly publisherTimeout?: string
  readonly count?: number
  readonly exec?: string
}

/** The most messages of one write. With --as, this many may come again after a kill -9. */
const PRINTED_TOGETHER = 4096
/** The exit code if messages were lost, other than by the subscriber's own choice or by their --ttl. */
const SOME_LOST = 3
const LINE_END = Buffer.from('\n')

/** At Ctrl-C or SIGTERM, a worker with --as first ends and acknowledges the work that is under way. */
export async function sub(context: Context, topics: readonly string[], options: SubOptions): Promise<number> {
  await milliseconds('--publisher-timeout', options.publisherTimeout)
  const { interrupted } = context
  let hasLost = false
  const onMissed = (missed: Missed): void => {
    hasLost ||= missed.reason === 'gone' || missed.reason === 'reset'
    if (context.isJson) context.printJson(missed)
    else context.note(`polycast: ${printable(describeMissed(missed))}\n`)
  }
  const subscriber = await open(context, topics, { ...options, onMissed }).catch((error: unknown) =>
    interrupted.aborted ? undefined : Promise.reject(error),
  )
  if (subscriber === undefined) return INTERRUPTED
  const isWorker = options.as !== undefined
  const jobs = options.exec === undefined ? undefined : new JobRunner(options.exec, { isShielded: isWorker })
  onAbort(interrupted, () => {
    subscriber.close()
    if (isWorker && jobs?.isRunning === true) context.note('polycast: waiting for the running command; a second signal kills it\n')
  })
  const stopWatching = jobs === undefined ? whenReaderHasGone(() => subscriber.close()) : undefined
  if (context.isVerbose) context.note('listening\n')
  try {
    for (let left = options.count ?? Infinity; left > 0 && !interrupted.aborted;) {
      const run = await subscriber.next(jobs === undefined ? Math.min(left, PRINTED_TOGETHER) : 1)
      if (run === undefined) break
      const work = jobs === undefined ? print(context, run) : jobs.run(messagesOf(run)[0]!)
      try {
        await (isWorker ? work : unlessAborted(work, interrupted))
      } catch (error) {
        // The signal may have ended the command too. Its message is not done then, and comes again.
        if (interrupted.aborted) return INTERRUPTED
        throw error
      }
      await subscriber.acknowledge()
      left -= run.count
    }
    return interrupted.aborted ? INTERRUPTED : hasLost ? SOME_LOST : 0
  } finally {
    stopWatching?.()
    jobs?.close()
    subscriber.close()
  }
}

async function open(
  context: Context,
  topics: readonly string[],
  options: SubOptions & Pick<SubscribeOptions, 'onMissed'>,
): Promise<Subscriber> {
  const opening = Subscriber.open(context.api, topics, {
    ...options,
    since: options.since === undefined ? undefined : await timeOrAgo('--since', options.since),
    onWaiting: (waiting) => context.note(`polycast: ${printable(describeWaiting(waiting))}\n`),
    onLost: ({ message }) => context.note(`polycast: ${message} Waiting for it.\n`),
  })
  void opening.then(
    (subscriber) => (context.interrupted.aborted ? subscriber.close() : undefined),
    () => undefined, // The caller gets the error.
  )
  return unlessAborted(opening, context.interrupted)
}

/** Resolves once standard output has taken the messages. Where it fails, the process ends, and nothing is acknowledged. */
async function print(context: Context, run: Run): Promise<void> {
  const text = context.isJson
    ? `${(await import('../../agent/live/topics/message-lines.ts')).messageLines(run, run).join('\n')}\n`
    : Buffer.concat(messagesOf(run).flatMap((message) => lineOf(message, context.isVerbose)))
  await new Promise<void>((resolve) => process.stdout.write(text, (error) => (error ? undefined : resolve())))
}

/** A pipe gets the bytes as they are; a terminal gets no control characters. */
function lineOf(message: Message, isVerbose: boolean): Buffer[] {
  const payload = process.stdout.isTTY ? Buffer.from(message.text.split('\n').map(printable).join('\n')) : message.payload
  return isVerbose
    ? [Buffer.from(printable(`${message.topic} ${message.publisher} ${message.seq} `)), payload, LINE_END]
    : [payload, LINE_END]
}
