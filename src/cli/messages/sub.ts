/** `polycast sub`. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { onAbort, unlessAborted } from '../../agent/base/waiting.ts'
import type { Context } from '../client/context.ts'
import { milliseconds, timeOrAgo } from '../arguments/duration.ts'
import { failure, INTERRUPTED } from '../client/failure.ts'
import { printable } from '../terminal/formatting.ts'
import { messagesOf, type Message, type Run } from '../topics/message.ts'
import { describeMissed, describeWaiting, Subscriber, type SubscribeOptions } from '../topics/subscriber.ts'
import { whenReaderHasGone } from './output-reader.ts'

interface SubOptions extends Pick<SubscribeOptions, 'last' | 'lastPerKey' | 'from' | 'since' | 'slow' | 'as'> {
  readonly publisherTimeout?: string
  readonly count?: number
  readonly exec?: string
}

/** The most messages of one write. With --as, this many may come again after a kill -9. */
const PRINTED_TOGETHER = 4096
const LINE_END = Buffer.from('\n')

/** At Ctrl-C or SIGTERM, a worker with --as first ends and acknowledges the work that is under way. */
export async function sub(context: Context, topics: readonly string[], options: SubOptions): Promise<number> {
  await milliseconds('--publisher-timeout', options.publisherTimeout)
  const { interrupted } = context
  const subscriber = await open(context, topics, options).catch((error: unknown) =>
    interrupted.aborted ? undefined : Promise.reject(error),
  )
  if (subscriber === undefined) return INTERRUPTED
  onAbort(interrupted, () => subscriber.close())
  const stopWatching = options.exec === undefined ? whenReaderHasGone(() => subscriber.close()) : undefined
  if (context.isVerbose) context.note('listening\n')
  try {
    for (let left = options.count ?? Infinity; left > 0 && !interrupted.aborted;) {
      const run = await subscriber.next(options.exec === undefined ? Math.min(left, PRINTED_TOGETHER) : 1)
      if (run === undefined) break
      const work = options.exec === undefined ? print(context, run) : execute(options.exec, messagesOf(run)[0]!)
      try {
        await (options.as === undefined ? unlessAborted(work, interrupted) : work)
      } catch (error) {
        // The signal may have ended the command too. Its message is not done then, and comes again.
        if (interrupted.aborted) return INTERRUPTED
        throw error
      }
      await subscriber.acknowledge()
      left -= run.count
    }
    return interrupted.aborted ? INTERRUPTED : 0
  } finally {
    stopWatching?.()
    subscriber.close()
  }
}

async function open(context: Context, topics: readonly string[], options: SubOptions): Promise<Subscriber> {
  const opening = Subscriber.open(context.api, topics, {
    ...options,
    since: options.since === undefined ? undefined : await timeOrAgo('--since', options.since),
    onMissed: (missed) => (context.isJson ? context.printJson(missed) : context.note(`polycast: ${printable(describeMissed(missed))}\n`)),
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

/** Nothing of a message becomes a part of the command's text. Errors: command-failed. */
async function execute(command: string, { topic, publisher, epoch, seq, key = '', payload }: Message): Promise<void> {
  const env = {
    ...process.env,
    POLYCAST_TOPIC: topic,
    POLYCAST_PUBLISHER: publisher,
    POLYCAST_EPOCH: epoch,
    POLYCAST_SEQ: String(seq),
    POLYCAST_KEY: key.replaceAll('\0', ''),
  }
  const child = spawn(command, { shell: true, env, stdio: ['pipe', 'inherit', 'inherit'] })
  // A command need not read its input.
  child.stdin.on('error', () => undefined).end(payload)
  const [code, signal] = (await once(child, 'close')) as [number | null, string | null]
  if (code !== 0) throw await failure('command-failed', { seq, topic, how: signal ?? `exit code ${code}` })
}
