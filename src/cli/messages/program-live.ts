/** The commands of topics and live streams: names, flags, help. */
import { InvalidArgumentError, Option, type Command } from 'commander'
import { apiCommand, examples } from '../arguments/shared-flags.ts'
import { withAgent } from '../arguments/actions.ts'

/** `pub`, `sub`, `topic`. */
export function addTopics(program: Command): void {
  apiCommand(program, 'pub <topic> [payload]', 'publish a message, from standard input by default')
    .option('--lines', 'each line that is not empty is a message, and goes out as it comes')
    .option('--key <key>', 'the last value of each key is kept, for sub --last-per-key')
    .option('--ttl <time>', 'let it expire after 30s, 5m')
    .option('--report', 'wait for the subscribed machines and for the copies of the retained value; exit 3 if one is missing')
    .action(withAgent(async () => (await import('./pub.ts')).pub, 'end'))
  apiCommand(program, 'sub <topic...>', 'subscribe to topics; * matches one level, a final ** any')
    .addHelpText('before', examples("polycast sub 'metrics/**' --last 10", 'polycast sub deploys --as web1 --exec ./on-deploy.sh'))
    .optionsGroup('Where to begin:')
    .addOption(new Option('--last <n>', 'begin with the last messages of each topic').argParser(whole).conflicts(['from', 'since']))
    .addOption(new Option('--last-per-key', 'begin with the last value of each key').conflicts(['last', 'from', 'since']))
    .addOption(new Option('--from <seq>', 'begin at a sequence number; 0 is the oldest that is kept').argParser(whole).conflicts('since'))
    .option('--since <time>', 'begin this long ago (10m), or at a time (2026-01-31T12:00)')
    .option('--as <name>', 'save the position under this name, and resume from it next time')
    .optionsGroup('Reading:')
    .option('--count <n>', 'exit after this many messages', whole)
    .option('--exec <command>', 'run a shell command for each message, with the payload as its input; a failure ends the subscription')
    .addOption(
      new Option(
        '--slow <choice>',
        'when a second behind: keep reading (the default), skip to the newest, or take the newest of each key',
      ).choices(['wait', 'newest', 'keys']),
    )
    .option('--publisher-timeout <time>', 'how long to wait for a publisher that is down; 1h with --as, else 30s')
    .option('--verbose', 'also print topic, publisher and sequence number, and report when subscribed')
    .addHelpText('after', '\nExit code: 3 if it has missed messages that are gone or were lost.')
    .action(withAgent(async () => (await import('./sub.ts')).sub, 'handle'))
  const topic = program.command('topic').description('list, clear and remove topics')
  apiCommand(topic, 'ls [pattern]', 'list publishers and listeners, with delays and missed messages').action(
    withAgent(async () => (await import('./topic-commands.ts')).listTopics),
  )
  apiCommand(topic, 'clear <topic>', 'clear the retained values of a topic, whichever machines have published them')
    .option('--key <key>', 'only the value of this key')
    .action(withAgent(async () => (await import('./topic-commands.ts')).clearTopic))
  apiCommand(topic, 'rm <topic>', 'remove everything that this machine has published on a topic').action(
    withAgent(async () => (await import('./topic-commands.ts')).removeTopic),
  )
  apiCommand(topic, 'forget <name>', 'forget the saved position of a subscription (--as)').action(
    withAgent(async () => (await import('./topic-commands.ts')).forgetSubscription),
  )
}

/** `stream`. */
export function addStreams(program: Command): void {
  const stream = program.command('stream').description('send and play live video and audio')
  apiCommand(
    stream,
    'send <name> [source]',
    'send MPEG-TS from standard input, a file, an http(s):// URL, or udp://GROUP:PORT and rtp://GROUP:PORT',
  )
    .option('--keep <time>', 'how far players can go back; 10m by default')
    .option('--program <number>', 'send only this programme of a multiplex', whole)
    .option('--standby', 'wait while another source is live, and take over when that one ends or falls silent')
    .option('--final', 'the end of a pipe ends the stream at once; by default viewers wait 30 s for the next source')
    .action(withAgent(async () => (await import('./stream-commands.ts')).sendStream, 'end'))
  apiCommand(stream, 'play <name>', 'print the addresses for players, or output the stream')
    .option('-o, --output <target>', '- for standard output, or udp://GROUP:PORT for set-top boxes')
    .option('--from <time>', 'begin this long ago (2m), or at a time (2026-01-31T12:00)')
    .option('--allow-gaps', 'exit with 0 although parts were missed; with --from, pass over those that are gone or whose machine is down')
    .action(withAgent(async () => (await import('./stream-commands.ts')).playStream, 'end'))
  apiCommand(stream, 'ls', 'list the streams with their viewers, delays and skips').action(
    withAgent(async () => (await import('./stream-commands.ts')).listStreams),
  )
}

function whole(text: string): number {
  if (!/^\d{1,15}$/.test(text)) throw new InvalidArgumentError('Expected a whole number.')
  return Number(text)
}
