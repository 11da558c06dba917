/** deploy/install.sh against a local server. Small scripts stand in for the executables. */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, symlinkSync } from 'node:fs'
import { createServer, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { writeInstaller, writeSums } from '../../tools/packaging/installer.ts'
import { runProgram } from '../../tools/packaging/run-program.ts'
import { until, watchCli, type CliResult, type RunningCli } from '../testing/cluster.ts'
import { needs, pathOf } from '../testing/shell.ts'
import { succeed } from './testing/sender.ts'
import { ROOT } from './testing/versions.ts'

/** The script finds only these programs, a downloader, and fakes of uname and ldd. */
const TOOLS = ['sh', 'cat', 'chmod', 'dd', 'dirname', 'id', 'mkdir', 'mktemp', 'mv', 'readlink', 'rm', 'sed', 'sha256sum']
const WITH_CURL = needs(...TOOLS, 'curl')
const EXECUTABLE = 'polycast-1.2.3-linux-x64'
/** When the tests run as root, the script runs as nobody. */
const USER = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : {}

/** A served release, and a user who has an older Polycast in ~/.local/bin. */
class Installation {
  readonly home = mkdtempSync(path.join(tmpdir(), 'polycast install '))
  readonly bin = this.at('.local/bin')
  /** Takes the place of the server's answer for the executable. */
  fault: ((response: ServerResponse) => unknown) | undefined
  readonly #server = createServer(({ url = '' }, response) => {
    // GitHub redirects each download.
    if (url.startsWith('/download/')) response.writeHead(302, { location: url.replace('download', 'packages') }).end()
    else if (this.fault !== undefined && url.endsWith(EXECUTABLE)) this.fault(response)
    else response.end(readFileSync(this.at(url)))
  })

  static async open(t: TestContext, downloaders = ['curl']): Promise<Installation> {
    const it = new Installation()
    t.after(() => {
      it.#server.close().closeAllConnections()
      rmSync(it.home, { recursive: true })
    })
    await once(it.#server.listen(0, '127.0.0.1'), 'listening')
    await it.poseAs('Linux', 'x86_64', 'GNU libc')
    for (const tool of [...TOOLS, ...downloaders]) symlinkSync(pathOf(tool), it.at(`tools/${tool}`))
    await it.putScript('.local/bin/polycast', 'echo old')
    for (const processor of ['x64', 'arm64']) await it.publish(`polycast-1.2.3-linux-${processor}`, `echo new ${processor}`)
    await writeInstaller(ROOT, '1.2.3', `http://127.0.0.1:${(it.#server.address() as AddressInfo).port}/download`, it.at('packages'))
    if (USER.uid !== undefined) await runProgram('chown', ['-hR', String(USER.uid), it.home])
    return it
  }

  /** From now on the server drops each connection. It keeps its port, which another test could otherwise take. */
  stopServer(): void {
    this.#server.on('connection', (socket) => socket.destroy())
  }

  at(name: string): string {
    return path.join(this.home, name)
  }

  putScript(name: string, body: string): Promise<void> {
    return putFile(this.at(name), `#!/bin/sh\n${body}\n`, 0o755)
  }

  async publish(name: string, body: string): Promise<void> {
    await this.putScript(`packages/${name}`, body)
    await writeSums(this.at('packages'))
  }

  async poseAs(system: string, processor: string, library: string): Promise<void> {
    await this.putScript('tools/uname', `if [ "$1" = -s ]; then echo ${system}; else echo ${processor}; fi`)
    await this.putScript('tools/ldd', `echo ${library} >&2`)
  }

  start(command: string): RunningCli {
    const env = { HOME: this.home, PATH: this.at('tools') }
    return watchCli(spawn('/bin/sh', ['-c', command], { ...USER, cwd: this.home, env, stdio: ['ignore', 'pipe', 'pipe'] }))
  }

  shell(command: string): Promise<CliResult> {
    return this.start(command).result
  }

  /** Pipes the script into a shell. `before` prepares that shell. */
  install(flags = '', before = ':'): Promise<CliResult> {
    return this.shell(`${before}; cat packages/install.sh | sh -s -- ${flags}`)
  }

  /** The installed command prints these words, and no draft is left beside it. */
  async assertInstalled(words: string): Promise<void> {
    assert.equal(await runProgram(path.join(this.bin, 'polycast'), []), `${words}\n`)
    assert.deepEqual(readdirSync(this.bin), ['polycast'])
  }

  async assertRefused(message: RegExp, flags = '', before = ':'): Promise<void> {
    const { code, stderr } = await this.install(flags, before)
    assert.match(stderr, message)
    assert.notEqual(code, 0)
    await this.assertInstalled('old')
  }
}

for (const downloader of ['curl', 'wget']) {
  const options = needs(...TOOLS, downloader)

  test(`with ${downloader} and without root, the piped script installs the executable for the processor`, options, async (t) => {
    const it = await Installation.open(t, [downloader])
    assert.match(await succeed(it.install('', 'umask 077')), /Installed Polycast 1\.2\.3 .*polycast restart/)
    await it.assertInstalled('new x64')
    assert.equal(statSync(path.join(it.bin, 'polycast')).mode & 0o777, 0o755)
    await it.poseAs('Linux', 'aarch64', 'GNU libc')
    await succeed(it.install())
    await it.assertInstalled('new arm64')
  })

  test(`when a download with ${downloader} goes wrong, the script names the cause and keeps the old command`, options, async (t) => {
    const it = await Installation.open(t, [downloader])
    it.fault = (response) => response.end('#!/bin/sh\n: > ran\n')
    await it.assertRefused(/has the SHA-256 \w{64}, but SHA256SUMS says \w{64}/)
    assert.equal(existsSync(it.at('ran')), false)
    it.fault = (response) => response.writeHead(404).end()
    await it.assertRefused(/cannot fetch .*linux-x64: .*404/)
    it.fault = (response) => response.writeHead(200, { 'content-length': 100 }).write('#', () => response.destroy())
    await it.assertRefused(/cannot fetch .*linux-x64: ./)
    it.fault = (response) => response.writeHead(200, { 'content-length': 100 }).flushHeaders()
    await it.assertRefused(/cannot fetch .*(?:too slow|timed out|timeout)/i, '--timeout 1')
    // A limit on the size of files makes writes fail as a full disk does, and needs no root.
    it.fault = (response) => response.end(Buffer.alloc(100_000))
    await it.assertRefused(/no space left in .*\n {2}Free/, '', "trap '' XFSZ; ulimit -f 8")
    it.stopServer()
    await it.assertRefused(/cannot fetch .*SHA256SUMS: ./)
  })
}

test('on a machine that cannot run the executable, the script says why and what to do instead', WITH_CURL, async (t) => {
  const it = await Installation.open(t)
  await it.publish(EXECUTABLE, 'echo GLIBC_2.28 not found >&2; exit 1')
  await it.assertRefused(/does not run here: GLIBC_2.28 not found\n {2}It needs glibc/)
  await it.poseAs('Darwin', 'arm64', '')
  await it.assertRefused(/this system is Darwin.\n.*npm install/)
  await it.poseAs('Linux', 'riscv64', 'GNU libc')
  await it.assertRefused(/this processor is riscv64.\n.*npm install/)
  await it.poseAs('Linux', 'x86_64', 'musl libc')
  await it.assertRefused(/has musl.\n.*npm install/)
})

test('when the destination is read-only, a directory or a link, or a flag is wrong, nothing changes', WITH_CURL, async (t) => {
  const it = await Installation.open(t)
  chmodSync(it.bin, 0o555)
  await it.assertRefused(/cannot write to .*Permission denied\n.*--dir/).finally(() => chmodSync(it.bin, 0o755))
  mkdirSync(it.at('polycast'))
  await it.assertRefused(/is a directory/, '--dir .')
  symlinkSync('uname', it.at('tools/polycast'))
  await it.assertRefused(/is a link into another installation/, '--dir=tools')
  for (const flags of ['--prefix x', '--dir', '--dir --from', '--timeout 1m']) await it.assertRefused(/Usage:/, flags)
})

test('when the PATH lacks the directory or finds another command first, the script prints the line that fixes it', WITH_CURL, async (t) => {
  const it = await Installation.open(t)
  const [, line = ''] = /is not on your PATH.*\n(.*)/.exec(await succeed(it.install('--dir new/bin'))) ?? []
  assert.equal(await succeed(it.shell(`${line}; cd /; polycast`)), 'new x64\n')
  assert.doesNotMatch(await succeed(it.install('--dir new/bin/', line)), /PATH/)
  assert.match(await succeed(it.install('', line)), /Your PATH finds .*new\/bin\/polycast instead/)
})

test('the line for the PATH works with any directory name, and has the syntax of csh for its users', WITH_CURL, async (t) => {
  const it = await Installation.open(t)
  const lineFor = async (before: string): Promise<string> =>
    /is not on your PATH.*\n(.*)/.exec(await succeed(it.install(`--dir "it's \\$x"`, before)))![1]!
  assert.equal(await succeed(it.shell(`${await lineFor(':')}; polycast`)), 'new x64\n')
  assert.match(await lineFor('export SHELL=/bin/tcsh'), /^ {2}setenv PATH '/)
})

test('sums in the other forms of sha256sum, and a .curlrc that asks for headers, do not stop the installation', WITH_CURL, async (t) => {
  const it = await Installation.open(t)
  await putFile(it.at('.curlrc'), 'include\n', 0o644)
  const [sum] = new RegExp(`^\\w+(?= +${EXECUTABLE}$)`, 'm').exec(readFileSync(it.at('packages/SHA256SUMS'), 'utf8'))!
  for (const line of [`${sum} *${EXECUTABLE}\n`, `${sum}  ./${EXECUTABLE}\n`, `${sum.toUpperCase()}  ${EXECUTABLE}\r\n`]) {
    await putFile(it.at('packages/SHA256SUMS'), line)
    await succeed(it.install())
  }
  await it.assertInstalled('new x64')
})

test('on a terminal, the script shows the progress of a slow download', needs(...TOOLS, 'curl', 'script', 'sleep', 'wc'), async (t) => {
  const it = await Installation.open(t, ['curl', 'script', 'sleep', 'wc'])
  const whole = Buffer.concat([readFileSync(it.at(`packages/${EXECUTABLE}`)), Buffer.alloc(2_500_000, '#')])
  await putFile(it.at(`packages/${EXECUTABLE}`), whole, 0o755)
  await writeSums(it.at('packages'))
  const { printed, result } = it.start("script -qec 'sh packages/install.sh --timeout 600' /dev/null")
  it.fault = async (response) => {
    response.writeHead(200, { 'content-length': whole.length }).write(whole.subarray(0, -1))
    await until('the megabytes are shown', () => printed().includes('2 MB of')).finally(() => response.end(whole.subarray(-1)))
  }
  await succeed(result)
  await it.assertInstalled('new x64')
})

test('when the shell leaves a tilde in --dir, the script takes it for the home directory', WITH_CURL, async (t) => {
  const it = await Installation.open(t)
  await succeed(it.install('--dir="~/my bin"'))
  assert.equal(await succeed(it.shell('"$HOME/my bin/polycast"')), 'new x64\n')
})

test('in a folder of packages with several versions, the script takes its own or the given one', needs(...TOOLS), async (t) => {
  const it = await Installation.open(t, [])
  await it.assertRefused(/neither curl nor wget/)
  await it.publish('polycast-2.0.0-rc.1-linux-x64', 'echo candidate')
  await it.assertRefused(/has these versions: 1.2.3 2.0.0-rc.1/, '--from packages --version 9')
  await putFile(it.at('SHA256SUMS'), '<html>')
  await it.assertRefused(/lists no executable for x64/, '--from .')
  await writeInstaller(ROOT, '1.2.3', '', it.at('packages'))
  await it.assertRefused(/belongs to no release/)
  await succeed(it.shell('sh packages/install.sh'))
  await it.assertInstalled('new x64')
  await succeed(it.install('--from packages/ --version v2.0.0-rc.1'))
  await it.assertInstalled('candidate')
})

test('when the piped script breaks off after any line, or anywhere in its last line, it does nothing', WITH_CURL, async (t) => {
  const it = await Installation.open(t)
  const script = readFileSync(it.at('packages/install.sh'), 'utf8').trimEnd()
  const lengths = [...script.matchAll(/\n|.(?=.*$)/g)].map(({ index }) => index)
  const { stdout } = await it.shell(`for length in ${lengths.join(' ')}; do dd if=packages/install.sh bs=$length count=1 | sh; done`)
  assert.equal(stdout, '')
  await it.assertInstalled('old')
})
