/** The scripts that commands send to hosts are POSIX sh. A stand-in for ssh saves all input of each login, and shellcheck judges it. */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, readdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { userInfo } from 'node:os'
import path from 'node:path'
import { test } from 'node:test'
import { BareHosts, DIRECT_HOST, toolPath } from '../testing/bare-hosts.ts'
import { MIB, runCli, sampleBytes } from '../testing/cluster.ts'

const lacking = ['shellcheck', 'busybox', 'curl', 'wget'].filter((tool) => toolPath(tool) === undefined)
const NEEDS = {
  skip: lacking.length > 0 && `NOT RUN: the scripts for hosts are not checked, because ${lacking.join(', ')} is not installed`,
}

/** One script as `RemoteShell` frames it. Files and the program's frames lie between such scripts. */
const FRAMED = /(?<=(?:polycast-[\da-f]{16}|exec \S*sh|\n:)\n)\{ [^]*?\[ "\$line" = polycast-[\da-f]+ \] \|\| exit; \}$/gm
/** A quoted word that a shell will run. shellcheck does not look into these. */
const NESTED = /(?:sh -c |at_exit=|eval )((?:'[^']*'|\\')+)/g

/** The findings that are no faults, by their code and the text at their place. */
const ACCEPTED: Readonly<Record<number, RegExp>> = {
  // Only some logins need these: the tools that download take the URL or its parts, and the others are for hooks and sudo.
  2034: /^(?:url|address|port|path|explaining|given_path)=/,
  // The loop reads the lines of a long listing, with a line end as the only separator.
  2045: /^\$\(ls -ldn /,
  // A list that the operator has made may have one item.
  2043: /^'/,
  // The output is split on purpose, or is one word.
  2046: /^\$\((?:umask|uname |getconf |ls -l|command -p ls -l)/,
  // The quote in the name of the hosts' homes is taken for a command's.
  2089: /^\\''s home|^'?'s home|^s home/,
  2090: /^"?\$(?:partial|root)|^'rm -f "\$partial/,
  // The working directory only helps a version manager to choose a Node.
  2164: /^cd "\$OLDPWD"/,
  // Only the last directory is meant to be private.
  2174: /^-m 700|^-p -m 700/,
  // The shell is replaced, and its successor answers.
  2093: /^exec /,
  // The name of a tool is stored.
  2209: /^stat=ls/,
  // All shells have -nt, and so has POSIX since 2024 (docs/specs/23-ssh.md §1).
  3013: /^-nt /,
}

test('shellcheck accepts the scripts of the direct way, of sudo and of the supply of the program', NEEDS, async (t) => {
  const hosts = new BareHosts(t)
  const at = (...names: string[]): string => path.join(hosts.folder, ...names)
  const withNode = (tool: string): typeof DIRECT_HOST => ({ ...DIRECT_HOST, tools: [...DIRECT_HOST.tools, 'node', tool] })
  const relayed = [hosts.add('curl', withNode('curl')), hosts.add('wget', withNode('wget')), hosts.add('bash', withNode('bash'))]
  const holder = hosts.add('holder', withNode('b2sum'))
  const direct = ['curl', hosts.add('busybox', { ...DIRECT_HOST, isBusyBox: true })]
  for (const folder of ['saved', 'app/sub', 'app/old']) mkdirSync(at(folder), { recursive: true })
  // tee would keep the login open after the host's end, so it runs beside it.
  const saving = `pipe=${at('pipe')}.$$; mkfifo $pipe; exec 3<&0; tee ${at('saved')}/$$ <&3 >$pipe 2>&- &`
  writeFileSync(at('saving-ssh'), `#!/bin/sh\n${saving}\nexec ${hosts.sshCommand} "$@" <$pipe 3<&-\n`, { mode: 0o755 })
  const send = async (names: readonly string[], source: string, ...flags: string[]): Promise<void> => {
    const ssh = ['--ssh', names.join(), '--ssh-command', at('saving-ssh'), '--ssh-cache', '.cache', '--ssh-timeout', '3m']
    const { code, stdout, stderr } = await runCli('send', at(source), ...ssh, ...flags)
    assert.equal(code, 0, stdout + stderr)
  }
  const { username, uid, gid } = userInfo()

  for (const name of ["app/it's", 'app/sub/a', 'app/old/b']) writeFileSync(at(name), name)
  writeFileSync(at('app/large'), sampleBytes('large', 5 * MIB))
  symlinkSync('sub/a', at('app/link'))
  await send(direct, 'app', '--ssh-way', 'direct', '--dest', 'new/app', '--mkdir', '--timeout', '5m', '--then', 'true')
  rmSync(at('app/old'), { recursive: true })
  writeFileSync(at('app/sub/a'), 'changed')
  const placing = ['--dest', 'new/app', '--delete', '--times', '--mode', '0640', '--owner', String(uid), '--group', String(gid)]
  await send(direct, 'app', '--ssh-way', 'direct', ...placing, '--dry-run')
  await send(direct, 'app', '--ssh-way', 'direct', ...placing)
  // The login is that user's already, so sudo does not run. Its command is in the script all the same.
  await send(['curl'], 'app/sub/a', '--ssh-way', 'direct', '--sudo-user', username, '--check', 'test -s "$POLYCAST_PATH"', '--ssh-clean')
  // The first host gets the program through ssh, and the others download it from there.
  await send([holder], 'app/sub/a', '--ssh-way', 'relay')
  await send([holder, ...relayed], 'app/sub/a', '--ssh-way', 'relay', '--ssh-clean')

  // The scripts of one login share their variables, so they are judged together.
  const logins = readdirSync(at('saved')).map((name) => scriptsIn(readFileSync(at('saved', name), 'latin1')))
  const scripts = logins.flatMap(withNested)
  for (const word of [' -S -H ', 'mv -f', 'curl ', 'wget ', ' ssh-host '])
    assert.ok(
      scripts.some((text) => text.includes(word)),
      word,
    )
  mkdirSync(at('scripts'))
  for (const [number, text] of scripts.entries()) writeFileSync(at('scripts', String(number)), `${text}\n`, 'latin1')
  const flags = ['--shell=sh', '--severity=warning', '--format=json1']
  const { stdout } = spawnSync('shellcheck', [...flags, ...readdirSync(at('scripts'))], { cwd: at('scripts'), maxBuffer: 64 * MIB })
  const { comments } = JSON.parse(stdout.toString()) as {
    comments: { file: string; line: number; column: number; code: number; message: string }[]
  }
  const findings = comments.flatMap(({ file, line, column, code, message }) => {
    const text = scripts[Number(file)]!.split('\n')[line - 1]!
    if (ACCEPTED[code]?.test(text.slice(column - 1)) === true) return []
    return `SC${code} ${message} At: ${text.slice(Math.max(0, column - 20), column + 60)}`
  })
  assert.deepEqual([...new Set(findings)], [])
})

function scriptsIn(input: string): string {
  const scripts = input.match(FRAMED) ?? []
  assert.equal(scripts.length, input.split('IFS= read -r line && [ "$line" = polycast-').length - 1, 'some scripts were not found')
  return scripts.join('\n')
}

function withNested(script: string): string[] {
  const inner = [...script.matchAll(NESTED)].map(([, word]) => word!.replaceAll(/'([^']*)'|\\(')/g, '$1$2'))
  return [script, ...[...new Set(inner)].filter((text) => text !== '').flatMap(withNested)]
}
