import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, realpathSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { GUARD_EXIT, guarding, hookWord, IS_SAFE_POLYCAST } from './safe-programs.ts'

const SHELLS = ['/bin/sh', '/bin/bash --posix', '/bin/busybox sh'].filter((shell) => existsSync(shell.split(' ')[0]!))
/** `open` can be written by all. `tool` makes a program that prints its path. */
const LAYOUT = `umask 022; mkdir bin clean; mkdir -m 777 open; tool() { printf '#!/bin/sh\\necho %s\\n' "$1" >"$1"; chmod "$2" "$1"; }`

/** Lays out a folder, and runs `script` in the guarded shell. `@` stands for the folder, in `folders` and in the output. */
function guarded(t: TestContext, layout: string, folders: string, script: string, { shell = '/bin/sh', cache = '' } = {}): string {
  const top = realpathSync(mkdtempSync(join(tmpdir(), 'polycast guard-')))
  t.after(() => rmSync(top, { recursive: true }))
  const path = `PATH='${folders.replaceAll('@', top)}:/usr/bin:/bin'`
  const input = `${LAYOUT}\n${layout}\n${path}\n${guarding('anyone', cache || undefined)}\n${script}`
  const [program, ...args] = shell.split(' ')
  const { stdout, stderr } = spawnSync(program!, args, { input, cwd: top, env: { PATH: '/usr/bin:/bin' }, encoding: 'utf8' })
  return (stdout + stderr).replaceAll(top, '@').trim()
}

for (const shell of SHELLS)
  test(`${shell}: PATH loses the folders that others can change or make, and the check runs nothing from them`, (t) => {
    const layout = 'tool open/ls 755; tool open/id 755; mkdir -m 1777 sticky; mkdir open/below; ln -s open/below link; ln -s clean good'
    const folders = '@/open:@/sticky:@/sticky/missing:@/open/below:@/link::relative:@/good:@/missing'
    assert.equal(guarded(t, layout, folders, 'echo $PATH', { shell }), '@/good:@/missing:/usr/bin:/bin')
  })

test('a folder with an unsafe tool moves to the end of PATH, and is dropped if only it has that tool', (t) => {
  for (const planting of ['tool bin/cat 775', 'tool open/cat 755; ln -s ../open/cat clean/hop; ln -s ../clean/hop bin/cat'])
    assert.equal(guarded(t, `${planting}; tool bin/mine 755`, '@/bin', 'cat /dev/null; mine; echo $PATH'), 'bin/mine\n/usr/bin:/bin:@/bin')
  assert.equal(guarded(t, 'tool bin/sha256 777', '@/bin:@/clean', 'echo $PATH'), '@/clean:/usr/bin:/bin')
})

test("another user's program is not run", { skip: process.getuid?.() !== 0 && 'NOT RUN: it needs root' }, (t) => {
  assert.equal(guarded(t, 'tool bin/cat 755; chown 65534 bin/cat', '@/bin', 'cat /dev/null'), '')
})

test('a hook that misses a program is told which folder was dropped, and keeps its exit code', (t) => {
  const hook = (command: string): string => guarded(t, 'tool open/mine 755', '@/open', `/bin/sh -c ${hookWord(command)} 2>&1; echo $?`)
  assert.match(hook('mine'), /not found\npolycast: PATH lacks @\/open, because another user can change it.\n127$/)
  assert.equal(hook('exit 9'), '9')
})

test("a host's own polycast counts only if its package and the files that its launcher names are safe", (t) => {
  const isUsed = (layout: string): boolean => guarded(t, layout, '@/bin', `program=$PWD/bin/polycast; ${IS_SAFE_POLYCAST}; echo $?`) === '0'
  const installing = 'mkdir -p app/dist; tool app/dist/main 755; ln -s ../app/dist/main bin/polycast'
  assert.equal(isUsed(installing), true)
  assert.equal(isUsed(`${installing}; tool app/dist/part 666`), false)
  assert.equal(isUsed('tool bin/polycast 777'), false)
  assert.equal(
    isUsed('main=$(mktemp); chmod 666 $main; trap "rm $main" EXIT; tool bin/polycast 755; echo exec $main >>bin/polycast'),
    false,
  )
})

test('an unsafe folder for the cache is refused before it is made', (t) => {
  assert.equal(guarded(t, '', '@/bin', 'echo $?; ls open', { cache: 'open/cache' }), String(GUARD_EXIT.cache))
  assert.equal(guarded(t, 'mkdir -m 1777 sticky', '@/bin', 'echo $?; ls sticky', { cache: 'sticky/cache' }), '0\ncache')
})
