/**
 * Sends a new file to hosts that have only sshd, by Polycast, scp and rsync. Prints one JSON line for each run. See README.md.
 *
 *   node bench/ssh/run.mjs [--hosts N] [--rate RATE] [--bytes N] [--runs N] [--tools polycast,scp,rsync] [--installed]
 */
import { readFileSync } from 'node:fs'
import { cpus } from 'node:os'
import { parseArgs } from 'node:util'
import { SshHosts } from '../../dist/test/testbed/testing/ssh-hosts.js'
import { round } from '../bed.mjs'

const COMMANDS = {
  polycast: 'polycast send file --ssh hosts.txt --dest /srv/file',
  scp: 'xargs -a hosts.txt -P 64 -I HOST scp -q file HOST:/srv/file',
  rsync: 'xargs -a hosts.txt -P 64 -I HOST rsync -I file HOST:/srv/file',
}
const text = (value) => ({ type: 'string', default: value })
const { values } = parseArgs({
  options: {
    ...{ hosts: text('8'), rate: text('50mbit'), bytes: text('100000000'), runs: text('1'), tools: text('polycast,scp,rsync') },
    installed: { type: 'boolean' },
  },
})
const [count, bytes] = [Number(values.hosts), Number(values.bytes)]
const host = { sshdOptions: ['Subsystem sftp internal-sftp'], ...(values.installed && { installed: 'polycast' }) }
const hosts = await SshHosts.up(
  { after: (end) => process.once('exit', end) },
  { prefix: 'benchssh', rate: values.rate, hosts: Array.from({ length: count }, () => host) },
)
process.once('SIGINT', () => process.exit(130))
for (const tool of values.tools.split(',')) {
  if (tool === 'polycast') await measure('polycast, first time', COMMANDS.polycast)
  for (let run = 0; run < Number(values.runs); run++) await measure(tool, COMMANDS[tool])
}
process.exit()

async function measure(tool, command) {
  await hosts.must(0, `head -c ${bytes} /dev/urandom >file`)
  let operatorMB = 0
  const looking = setInterval(() => (operatorMB = Math.max(operatorMB, operatorMemory())), 2000)
  const [sentBefore, idleBefore, begun] = [hosts.lan.counters().h0.tx, idleMs(), performance.now()]
  await hosts.must(0, command)
  const ms = performance.now() - begun
  const busy = 1 - (idleMs() - idleBefore) / ms
  clearInterval(looking)
  const sentMB = (hosts.lan.counters().h0.tx - sentBefore) / 1e6
  for (let k = 1; k <= count; k++) await hosts.must(k, 'cmp /run/shared/file /srv/file')
  console.log(JSON.stringify({ tool, seconds: round(ms / 1000, 1), sentMB: round(sentMB, 1), operatorMB, busy: round(busy, 2) }))
}

function idleMs() {
  return cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length
}

/** The private memory of the command and its ssh processes, MB. */
function operatorMemory() {
  const kilobytesOf = ({ pid }) => {
    try {
      return Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))[1])
    } catch {
      return 0 // It has ended meanwhile.
    }
  }
  return Math.round(hosts.strays(0).reduce((sum, one) => sum + kilobytesOf(one), 0) / 1000)
}
