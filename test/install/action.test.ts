/** action.yml against real sshds. The test stands in for GitHub's runner; test/packages/pipelines.test.ts runs the action under act. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { hash } from 'node:crypto'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { parse } from 'yaml'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { SshHosts } from '../testbed/testing/ssh-hosts.ts'
import { MIB, sampleBytes, until, type RunningCli } from '../testing/cluster.ts'
import { needs, pathOf } from '../testing/shell.ts'
import { ACTION, recipeWith, stepsFor, type Texts } from './testing/pipeline-recipes.ts'
import { condaProgram } from './testing/pods.ts'
import { succeed } from './testing/sender.ts'
import { ROOT } from './testing/versions.ts'

const WORKFLOW = recipeWith('runs-on')
const ACTIONLINT = condaProgram('actionlint')
const WITH_ACTIONLINT = { skip: ACTIONLINT === '' && 'NOT RUN: actionlint is not installed, nor micromamba to fetch it' }
const PROGRAMS = ['/usr/sbin/sshd', 'ssh', 'sudo', 'ip', 'tc', 'nft', 'nsenter']
const CAN_MAKE_HOSTS = PROGRAMS.every((name) => pathOf(name) !== '') && spawnSync('unshare', ['--net', '--mount', 'true']).status === 0
const WITH_HOSTS = { skip: !CAN_MAKE_HOSTS && `NOT RUN: needs root, namespaces, and ${PROGRAMS.join(', ')}` }

/** The operator's machine of some hosts, as a runner whose ssh knows their addresses, but no user and no key. */
class Runner {
  readonly #hosts: SshHosts
  readonly key: string
  readonly knownHosts: string

  constructor(hosts: SshHosts) {
    this.#hosts = hosts
    this.key = readFileSync(hosts.at(0, '/run/keys/user'), 'utf8')
    this.knownHosts = readFileSync(hosts.at(0, '/run/keys/known_hosts'), 'utf8')
    const config = hosts.at(0, '/etc/ssh/ssh_config')
    writeFileSync(config, readFileSync(config, 'utf8').replaceAll(/^(?:User|IdentityFile).*\n/gm, ''))
    mkdirSync(this.at('temp'))
  }

  /** A path in the workspace. */
  at(name: string): string {
    return path.join(this.#hosts.directory, name)
  }

  /** Starts the last step, after the earlier ones have succeeded. Inputs that are not given are those of a plain delivery to web1. */
  async start(inputs: Texts): Promise<RunningCli> {
    const usual = { hosts: 'web1', user: 'deploy', key: this.key, 'known-hosts': this.knownHosts, source: 'build', destination: '/srv/x' }
    const job = { GITHUB_ACTION_PATH: '/run/checkout', GITHUB_OUTPUT: this.at('outputs'), RUNNER_TEMP: this.at('temp') }
    writeFileSync(job.GITHUB_OUTPUT, '')
    let running: RunningCli | undefined
    for (const { command, variables } of stepsFor({ ...usual, ...inputs })) {
      if (running !== undefined) await succeed(running.result)
      this.#hosts.variables = { ...job, ...variables }
      running = this.#hosts.start(0, command)
    }
    this.#hosts.variables = {}
    return running!
  }

  /** Asserts that the action has ended with `code`, has not printed the key, and has left no file. Returns its log. */
  async end(running: RunningCli, code: number): Promise<string> {
    const result = await running.result
    const log = result.stdout + result.stderr
    assert.equal(result.code, code, log)
    assert.ok(!this.showsKey(log), log)
    assert.deepEqual(readdirSync(this.at('temp')), [])
    return log
  }

  async run(inputs: Texts, code = 0): Promise<string> {
    return this.end(await this.start(inputs), code)
  }

  showsKey(text: string): boolean {
    return text.includes(this.key.split('\n')[3]!)
  }

  get outputs(): string {
    return readFileSync(this.at('outputs'), 'utf8')
  }
}

test('no step of the action has an expression in its shell code', () => {
  for (const { run } of ACTION.runs.steps) assert.doesNotMatch(run, /\$\{\{/)
})

test("shellcheck accepts the action's scripts", needs('shellcheck'), async () => {
  const folder = path.join(ROOT, 'deploy/action')
  await runProgram('shellcheck', readdirSync(folder), { cwd: folder })
})

test("actionlint accepts the manual's workflow, and compares its inputs with the action's", WITH_ACTIONLINT, async (t) => {
  const cwd = mkdtempSync(path.join(tmpdir(), 'polycast-action-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  mkdirSync(path.join(cwd, '.git'))
  await putFile(path.join(cwd, 'action.yml'), readFileSync(path.join(ROOT, 'action.yml')))
  const lint = async (workflow: string): Promise<string> => {
    await putFile(path.join(cwd, '.github/workflows/deploy.yml'), workflow.replace(/OWNER\S+/, './'))
    return runProgram(ACTIONLINT, [], { cwd })
  }
  await lint(WORKFLOW)
  await assert.rejects(lint(WORKFLOW.replace('destination:', 'target:')), /input "target" is not defined/)
})

test("a runner with an older Node gets Node 26 for the command alone, if the download has the site's sum", needs('curl'), async (t) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'polycast-action-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const at = (name: string): string => path.join(folder, name)
  const name = `node-v26.1.0-${process.platform}-${process.arch}.tar.gz`
  await putFile(at('bin/node'), '#!/bin/sh\necho v22.24.0\n', 0o755)
  for (const program of ['node', 'npm']) await putFile(at(`top/bin/${program}`), '#!/bin/sh\necho v26.1.0\n', 0o755)
  for (const tool of ['bash', 'curl', 'grep', 'gzip', 'chmod', 'mktemp', 'rm', 'sed', 'sha256sum', 'tar', 'tr', 'uname'])
    symlinkSync(pathOf(tool), at(`bin/${tool}`))
  mkdirSync(at('latest-v26.x'))
  await runProgram('tar', ['-czf', `latest-v26.x/${name}`, 'top'], { cwd: folder })
  const job = { GITHUB_ACTION_PATH: ROOT, GITHUB_PATH: at('path'), RUNNER_TEMP: folder }
  const options = { env: { ...job, PATH: at('bin'), NODEJS_ORG_MIRROR: `file://${folder}` }, encoding: 'utf8' } as const
  const provide = (sums: string): string => {
    writeFileSync(at('latest-v26.x/SHASUMS256.txt'), sums)
    const { status, stdout } = spawnSync(at('bin/bash'), stepsFor({})[0]!.command.slice(1), options)
    return `${status} ${stdout}`
  }
  assert.match(provide(''), /^1 ::error::.* cannot download Node .*setup-node/)
  assert.match(provide(`${hash('sha256', 'other')}  ${name}\n`), /^1 ::error::.* is damaged/)
  assert.match(provide(`${hash('sha256', readFileSync(at(`latest-v26.x/${name}`)))}  ${name}\n`), /^0 /)
  const added = readFileSync(at('path'), 'utf8').trim()
  assert.equal(spawnSync(path.join(added, 'polycast'), options).stdout, 'v26.1.0\n')
  assert.deepEqual(readdirSync(added), ['polycast'])
})

test('the action delivers to real sshds', WITH_HOSTS, async (t) => {
  const host = { installed: 'polycast', hasSudo: true, before: 'chown deploy /srv', sshdOptions: ['Port 22', 'Port 2222'] } as const
  const hosts = await SshHosts.up(t, { prefix: 'pipeline', hosts: [host, host] })
  const runner = new Runner(hosts)
  const textAt = (k: number, file: string): string => readFileSync(hosts.at(k, file), 'utf8')
  await putFile(runner.at('build/restart'), '#!/bin/sh\necho "$USER $*" > /srv/restarted\n', 0o755)

  await t.test("the manual's step makes a release, with a key that has CRLF and no last newline", async () => {
    const { jobs } = parse(WORKFLOW) as { jobs: { deploy: { steps: { with?: Texts }[] } } }
    const key = runner.key.trimEnd().replaceAll('\n', '\r\n')
    const log = await runner.run({ ...jobs.deploy.steps.at(-1)!.with, key, 'known-hosts': runner.knownHosts.replace('\n', '\r\n') })
    assert.match(log, /^2 of 2 members have/m)
    for (const k of [1, 2]) assert.equal(textAt(k, '/srv/restarted'), 'deploy --quick\n')
    assert.equal(runner.outputs, 'done-hosts=web1,web2\nfailed-hosts=\nexit-code=0\n')
  })

  await t.test('inputs that look like shell code stay text', async () => {
    const name = `-a [b] $(touch ran) \`touch ran\`; "c" 'd'`
    await putFile(runner.at(name), 'text')
    const args = `--mode 0600 \\\n  --then 'echo "$USER" $(hostname) > /srv/hooked'\n--name $(touch\\ ran)`
    await runner.run({ source: name, destination: `/srv/${name}`, arguments: args })
    assert.deepEqual([textAt(1, `/srv/${name}`), textAt(1, '/srv/hooked')], ['text', 'deploy web1\n'])
    assert.ok(!existsSync(runner.at('ran')))
  })

  await t.test('arguments may have comments, a hook of several lines, and a quote inside double quotes', async () => {
    const args = String.raw`# It's a comment.
--name #1 # and "another
--then "printf '%s\n' \"a  b\" > /srv/hooked
# The hook's own comment.
echo 'c\\d' | cat -v >> /srv/hooked"`
    await runner.run({ destination: '/srv/quoted', arguments: args })
    assert.equal(textAt(1, '/srv/hooked'), 'a  b\nc\\d\n')
  })

  await t.test("a hook's output reaches the runner while its commands are off, and brings no advice about known-hosts", async () => {
    const hook = 'echo "##[add-mask]x"; echo Host key verification failed.; false'
    const running = await runner.start({ destination: '/srv/loud', arguments: `--then '${hook}'` })
    const log = await runner.end(running, 3)
    const [, , hidden = ''] = /^::stop-commands::(\w{32})\n([^]*)^::\1::\n::error::The delivery/m.exec(log) ?? []
    assert.match(hidden, /##\[add-mask\]x/)
    assert.doesNotMatch(log.replace(hidden, ''), /##\[|known-hosts/)
  })

  await t.test('a host that had no turn in a paused rollout is among the failed ones', async () => {
    await runner.run({ hosts: 'web1,web2', destination: '/srv/paused', arguments: '--batch 1 --then false' }, 3)
    assert.equal(runner.outputs, 'done-hosts=\nfailed-hosts=web1,web2\nexit-code=3\n')
  })

  await t.test('an exclusion that is a list is refused, unless the input allow has its code', async () => {
    const inputs = { destination: '/srv/listed', arguments: "--delete --exclude 'uploads/, .env'" }
    assert.match(await runner.run(inputs, 1), /--allow exclusion-misread/)
    await runner.run({ ...inputs, allow: 'source-empty,\nexclusion-misread\n' })
  })

  await t.test('when a pattern matches one file, the destination is still a directory', async () => {
    await runner.run({ source: 'build/*', destination: '/srv/one', arguments: '--mkdir' })
    assert.deepEqual(readdirSync(hosts.at(1, '/srv/one')), ['restart'])
  })

  await t.test("several sources go to an inventory's group with sudo, and a hook's output is not taken for a receipt", async () => {
    for (const name of ['dist/a.js', 'dist/b c.js', 'notes']) await putFile(runner.at(name), name)
    await runner.run({
      hosts: JSON.stringify({ web: { hosts: ['web2'] }, db: { hosts: ['web1'] } }, undefined, 2),
      source: 'dist/*.js\r\n\r\n  notes\r\n',
      destination: '/opt/site',
      arguments: "--sudo --ssh-group web --then 'echo failed'",
    })
    assert.deepEqual(readdirSync(hosts.at(2, '/opt/site')).toSorted(), ['a.js', 'b c.js', 'notes'])
    assert.equal(runner.outputs, 'done-hosts=web2\nfailed-hosts=\nexit-code=0\n')
  })

  await t.test('when one host is down, the step fails and names it; a port in the list wins over the input', async () => {
    const log = await runner.run({ hosts: 'web1:2222\r\n# The port of the input is closed.\r\nweb2\r\n', port: '2223' }, 3)
    assert.match(log, /^::error::The delivery has failed on web2\.$/m)
    assert.equal(runner.outputs, 'done-hosts=web1\nfailed-hosts=web2\nexit-code=3\n')
  })

  await t.test('a host whose key is unknown or has changed gets nothing, and the error names the input', async () => {
    const otherKey = `* ${textAt(0, '/run/keys/user.pub')}`
    for (const known of ['', otherKey]) {
      const log = await runner.run({ 'known-hosts': known, destination: '/srv/refused' }, 3)
      assert.match(log, /^::error::A host's key is unknown or has changed\. .* known-hosts\.$/m)
    }
    assert.ok(!existsSync(hosts.at(1, '/srv/refused')))
  })

  await t.test('an --ssh-command with a jump host keeps the key and the known hosts', async () => {
    await runner.run({
      hosts: 'web2',
      destination: '/srv/jumped',
      arguments: `--ssh-command 'ssh -J web1' --then 'echo $SSH_CLIENT > /srv/from'`,
    })
    assert.equal(textAt(2, '/srv/from').split(' ')[0], hosts.lan.address(1))
  })

  await t.test("an inventory's own configuration of ssh applies together with the inputs, also at its jump host", async () => {
    await putFile(runner.at('ssh.cfg'), 'Host web2\n  ProxyJump web1\n')
    const vars = { ansible_ssh_args: '-F ssh.cfg' }
    await runner.run({
      hosts: JSON.stringify({ web: { hosts: ['web2'], vars } }, undefined, 2),
      destination: '/srv/configured',
      arguments: `--then 'echo $SSH_CLIENT > /srv/by'`,
    })
    assert.equal(textAt(2, '/srv/by').split(' ')[0], hosts.lan.address(1))
  })

  await t.test('an input that cannot work is refused by its name', async () => {
    const wrong = {
      hosts: ' \n',
      source: '',
      destination: '',
      user: 'a\nPort 1',
      port: 'ssh',
      key: runner.knownHosts,
      arguments: "--then 'a",
    }
    for (const [name, text] of Object.entries(wrong))
      assert.match(await runner.run({ [name]: text }, 2), new RegExp(`^::error::The input ${name} `, 'm'))
  })

  await t.test('no process shows the key, and a cancelled job ends the delivery and removes the key', async () => {
    await putFile(runner.at('large'), sampleBytes('large', 8 * MIB))
    const running = await runner.start({ source: 'large', destination: '/srv/large', arguments: '--rate 10kB/s --ssh-way direct' })
    const login = (): number | undefined => hosts.strays(0).find(({ command }) => /^\S*ssh .* exec \/bin\/sh$/.test(command))?.pid
    await until('ssh runs', () => login() !== undefined)
    assert.ok(!hosts.strays(0).some(({ command }) => runner.showsKey(command)))
    assert.ok(!runner.showsKey(readFileSync(`/proc/${login()}/environ`, 'utf8')))
    running.kill('SIGTERM')
    await runner.end(running, 130)
  })
})
