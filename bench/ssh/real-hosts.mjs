/**
 * Compares Polycast with scp and rsync on real machines, and prints a report that has no names or addresses. See README.md.
 *
 * All that it puts on a machine lies in one folder of its own, which it removes at the end. It does not use `--ssh-clean`, which would also
 * remove the state of the user's own deliveries.
 */
import { spawn } from 'node:child_process'
import { createHash, randomBytes } from 'node:crypto'
import { appendFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { setMaxListeners } from 'node:events'
import { availableParallelism, tmpdir } from 'node:os'
import { join, posix } from 'node:path'
import { parseArgs } from 'node:util'
import { listedTargets } from '../../dist/cli/ssh/listed-hosts.js'
import { version } from '../../dist/cli/package-version.js'
import { forEachOf } from '../../dist/outputs/parallel.js'
import { median, round } from '../bed.mjs'
import { atLeast, namesIn, optionsOrExit } from '../flags.mjs'
import { bundle } from '../subject.mjs'

const USAGE = `usage: npm run bench -- ssh --real hosts.txt [--bytes N] [--runs N] [--tools polycast,scp,rsync] [--relay-port PORT]
         [--folder DIR]`
const AT_ONCE = 64
const PIECE_BYTES = 16_000_000
const SSH_OPTIONS = ['-o', 'BatchMode=yes', '-o', 'ConnectTimeout=20', '-o', 'ServerAliveInterval=15']
const FACTS = 'echo "facts $(uname -m) $(nproc) $(command -v rsync >/dev/null && echo rsync)"'

function readOptions() {
  const text = (value) => ({ type: 'string', default: value })
  const amounts = { bytes: text('100000000'), runs: text('3'), tools: text('polycast,scp,rsync') }
  const { values } = parseArgs({ options: { ...amounts, real: text('-'), folder: text('/var/tmp'), 'relay-port': { type: 'string' } } })
  if (values.real === '-') throw new Error('--real needs a file or a list, because each run reads it again')
  // The folder's name stands in the scripts for the machines without quotes.
  if (!/^\/[\w./-]*$/.test(values.folder)) throw new Error('--folder must be an absolute path of letters, digits and ._-')
  return {
    ...values,
    tools: namesIn({ polycast: true, scp: true, rsync: true }, values.tools),
    bytes: atLeast(1, Number(values.bytes), '--bytes'),
    runs: atLeast(1, Number(values.runs), '--runs'),
  }
}

/** Resolves with the exit code: 0 if all copies were right and nothing is left. Names appear only on standard error. */
async function compare(options) {
  const say = (text) => process.stderr.write(text)
  // A closed terminal or pipe must not end the clean-up.
  process.stderr.on('error', () => undefined)
  const complain = (error) => {
    say(`NOT MEASURED: ${error.body?.message ?? error.message}\n`)
  }
  const targets = await listedTargets({ ssh: [options.real] }, say).catch(complain)
  if (targets === undefined) return 2
  const bench = new RealHosts(targets, options)
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => bench.stop())
  const report = await bench.measure().catch(complain)
  say('cleaning up\n')
  const left = await bench.cleanUp()
  for (const name of left) say(`Remove ${bench.folder} on ${name} by hand.\n`)
  if (report !== undefined) process.stdout.write(report)
  return report !== undefined && left.length === 0 ? 0 : 1
}

class RealHosts {
  #targets
  #options
  /** The machines on which the folder may exist. */
  #used = new Set()
  #own = mkdtempSync(join(tmpdir(), 'polycast-bench-'))
  #file = join(this.#own, 'payload')
  #stopping = new AbortController()
  #isCleaning = false

  constructor(targets, options) {
    this.#targets = targets
    this.#options = options
    this.folder = posix.join(options.folder, `polycast-bench-${randomBytes(8).toString('hex')}`)
  }

  stop() {
    this.#stopping.abort(new Error('interrupted'))
  }

  async measure() {
    const { runs, tools, bytes } = this.#options
    const all = this.#targets
    const facts = []
    await this.#onEach(all, async (target) => {
      await this.#ssh(target, 'true')
      this.#used.add(target)
      facts.push(/^facts (\w+) (\d+) ?(rsync)?$/m.exec(await this.#ssh(target, `mkdir -m 700 ${this.folder} && ${FACTS}`)) ?? [])
    })
    const rows = [await this.#row('one copy, by scp', 1, all.slice(0, 1), () => this.#scp(all[0]))]
    for (const tool of tools) {
      if (tool === 'polycast') {
        rows.push(await this.#row('Polycast, first use', 1, all, () => this.#polycast()))
        rows.push(await this.#row('Polycast', runs, all, () => this.#polycast()))
      } else if (tool === 'scp') rows.push(await this.#row('scp', runs, all, () => this.#onEach(all, (one) => this.#scp(one))))
      else if (facts.some(([, , , rsync]) => rsync === undefined)) rows.push('| rsync | not on every machine | | |')
      else rows.push(await this.#row('rsync', runs, all, () => this.#onEach(all, (one) => this.#rsync(one))))
    }
    const kinds = facts.map(([, processor = 'unknown', cores = '?']) => `${processor} with ${cores} cores`)
    const counted = [...new Set(kinds)].map((kind) => `${kinds.filter((one) => one === kind).length} × ${kind}`)
    return [
      `Polycast ${version()} on Node ${process.versions.node}, from ${process.arch} with ${availableParallelism()} cores.`,
      `${bytes / 1e6} MB of random bytes to ${all.length} machines: ${counted.join(', ')}. Each copy was verified.`,
      '',
      '| tool | median, s | each run, s | way, and copies sent |',
      '| --- | --- | --- | --- |',
      ...rows,
      '',
    ].join('\n')
  }

  /** Resolves with the names of the machines that may still have the folder. */
  async cleanUp() {
    const left = []
    this.#isCleaning = true
    await forEachOf(this.#used, AT_ONCE, (target) => this.#ssh(target, `rm -rf ${this.folder}`).catch(() => left.push(target.name)))
    rmSync(this.#own, { recursive: true })
    return left
  }

  /** Each run gets new bytes, so that no tool finds them on a machine. */
  async #row(label, count, targets, deliver) {
    const runs = []
    while (runs.length < count) {
      process.stderr.write(`${label}: run ${runs.length + 1} of ${count}\n`)
      const sum = this.#writePayload()
      const begun = performance.now()
      const way = await deliver()
      runs.push({ seconds: round((performance.now() - begun) / 1000, 1), way })
      await this.#onEach(targets, async (target) => {
        const output = await this.#ssh(target, `sha256sum ${this.folder}/payload && rm ${this.folder}/payload`)
        if (!output.includes(sum)) throw new Error(`the copy of ${label} on ${target.name} is wrong`)
      })
    }
    const ways = runs.flatMap(({ way }) => way ?? [])
    return `| ${label} | ${median(runs, 'seconds')} | ${runs.map(({ seconds }) => seconds).join(', ')} | ${ways.join('; ')} |`
  }

  #writePayload() {
    const hash = createHash('sha256')
    writeFileSync(this.#file, '')
    for (let left = this.#options.bytes; left > 0; left -= PIECE_BYTES) {
      const piece = randomBytes(Math.min(left, PIECE_BYTES))
      hash.update(piece)
      appendFileSync(this.#file, piece)
    }
    return hash.digest('hex')
  }

  async #polycast() {
    const { real, bytes, 'relay-port': port } = this.#options
    const flags = ['--dest', `${this.folder}/`, '--ssh-cache', this.folder, '--differences', 'off', '--json']
    if (port !== undefined) flags.push('--relay-port', port)
    const output = await this.#run('polycast', process.execPath, [bundle, 'send', this.#file, '--ssh', real, ...flags])
    const { sshWay, sentBytes } = JSON.parse(output.trimEnd().split('\n').at(-1)).delivery
    return `${sshWay}, ${round(sentBytes / bytes, 1)}`
  }

  async #scp(target) {
    await this.#run(`scp to ${target.name}`, 'scp', ['-q', ...optionsOf(target), this.#file, this.#destOf(target)])
  }

  async #rsync(target) {
    // rsync splits this value at spaces, and reads a doubled quote inside quotes as one.
    const shell = ['ssh', ...optionsOf(target)].map((word) => `'${word.replaceAll("'", "''")}'`).join(' ')
    await this.#run(`rsync to ${target.name}`, 'rsync', ['-e', shell, this.#file, this.#destOf(target)])
  }

  #destOf({ host }) {
    return `${host.includes(':') ? `[${host}]` : host}:${this.folder}/`
  }

  #ssh(target, script) {
    return this.#run(`ssh to ${target.name}`, 'ssh', [...optionsOf(target), '--', target.host, `sh -c '${script}'`])
  }

  #onEach(targets, work) {
    return forEachOf(targets, AT_ONCE, work)
  }

  /**
   * Resolves with the output once the program has ended, so that nothing writes to the folder during the clean-up.
   * The programs of the clean-up leave the terminal's process group, so that a second Ctrl-C does not end them.
   */
  #run(label, program, args) {
    const { signal } = this.#isCleaning ? new AbortController() : this.#stopping
    signal.throwIfAborted()
    setMaxListeners(AT_ONCE, signal)
    const env = { ...process.env, XDG_CACHE_HOME: this.#own }
    const child = spawn(program, args, { env, signal, killSignal: 'SIGINT', detached: this.#isCleaning, stdio: ['ignore', 'pipe', 'pipe'] })
    const said = { stdout: '', stderr: '' }
    for (const name of ['stdout', 'stderr']) child[name].on('data', (bytes) => (said[name] += bytes))
    child.on('error', (error) => (said.stderr += error.message))
    return new Promise((resolve, reject) => {
      child.on('close', (code) => {
        if (code === 0) return resolve(said.stdout)
        reject(signal.reason ?? new Error(`${label} has failed: ${said.stderr.trim() || said.stdout.trimEnd().split('\n').at(-1)}`))
      })
    })
  }
}

/** The options that ssh and scp both take. */
function optionsOf({ user, port, sshArguments = [] }) {
  const login = [...(user === undefined ? [] : ['-o', `User=${user}`]), ...(port === undefined ? [] : ['-o', `Port=${port}`])]
  return [...SSH_OPTIONS, ...login, ...sshArguments]
}

process.exitCode = await compare(optionsOrExit(USAGE, readOptions))
