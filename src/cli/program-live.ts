/** The commands of topics and live streams: names, flags, help. */
import { InvalidArgumentError, Option, type Command } from 'commander'
import { common } from './command.ts'
import type { Exit } from './command.ts'

/** `pub`, `sub`, `topic`. */
export function addTopics(program: Command, exit: Exit): void {
  common(
    program.command('pub <topic> [payload]').description('publish a message; without a payload, or with -, standard input is the payload'),
  )
    .option('--lines', 'each line that is not empty is a message, and goes out as it comes')
    .option('--key <key>', 'slow subscribers may ask for the newest message of each key')
    .option('--ttl <time>', 'do not hand it out once it is older than 30s, 5m')
    .option('--report', 'wait until the nodes that listen have it; exit 3 where one has not')
    .action(async (topic: string, payload: string | undefined, options: object) => {
      exit(await (await import('./pub.ts')).pub(topic, payload, options))
    })
  common(program.command('sub <topic...>').description('print the messages of topics; * is one level, ** at the end any number of levels'))
    .addOption(new Option('--last <n>', 'begin with the last messages of each publisher').argParser(whole).conflicts(['from', 'since']))
    .addOption(new Option('--from <seq>', 'begin at a sequence number; 0 is the oldest that is kept').argParser(whole).conflicts('since'))
    .option('--since <time>', 'begin this long ago (10m), or at a time (2026-01-31T12:00)')
    .addOption(
      new Option(
        '--slow <choice>',
        'when a second behind: read on (the default), skip to the newest, or take the newest of each key',
      ).choices(['wait', 'newest', 'keys']),
    )
    .option('--as <name>', 'the agent remembers under this name how far it has read, and goes on there the next time')
    .option('--count <n>', 'end after this many messages', whole)
    .option('--exec <command>', 'run a shell command for each message, with the payload as its input; a failure ends the subscription')
    .option('--verbose', 'print topic, publisher and sequence number, too, and say when it listens')
    .action(async (topics: string[], options: object) => {
      exit(await (await import('./sub.ts')).sub(topics, options))
    })
  const topic = program.command('topic').description('the topics of the cluster')
  common(topic.command('ls [pattern]').description('list publishers and listeners, with delays and missed messages')).action(
    async (pattern: string | undefined, options: object) => {
      exit(await (await import('./topic.ts')).listTopics(pattern ?? '**', options))
    },
  )
  common(topic.command('rm <topic>').description('remove all that this node has published on a topic')).action(
    async (name: string, options: object) => {
      exit(await (await import('./topic.ts')).removeTopic(name, options))
    },
  )
  common(topic.command('forget <name>').description('forget how far a subscription with --as has read')).action(
    async (name: string, options: object) => {
      exit(await (await import('./topic.ts')).forgetSubscription(name, options))
    },
  )
}

/** `stream`. */
export function addStreams(program: Command, exit: Exit): void {
  const stream = program.command('stream').description('live video and sound')
  common(
    stream
      .command('send <name> [source]')
      .description('send MPEG-TS from standard input, a file, an http(s):// URL, or udp://GROUP:PORT and rtp://GROUP:PORT'),
  )
    .option('--keep <time>', 'how far players can go back; 10m by default')
    .action(async (name: string, source: string | undefined, options: object) => {
      exit(await (await import('./stream-commands.ts')).sendStream(name, source ?? '-', options))
    })
  common(stream.command('play <name>').description('print the addresses for players, or put the stream out'))
    .option('-o, --output <target>', '- for standard output, or udp://GROUP:PORT for set-top boxes')
    .option('--from <time>', 'begin this long ago (2m), or at a time (2026-01-31T12:00)')
    .action(async (name: string, options: object) => {
      exit(await (await import('./stream-commands.ts')).playStream(name, options))
    })
  common(stream.command('ls').description('list the streams with their viewers, delays and skips')).action(async (options: object) => {
    exit(await (await import('./stream-commands.ts')).listStreams(options))
  })
}

function whole(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('It takes a whole number.')
  return Number(text)
}
