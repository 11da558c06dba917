import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import test from 'node:test'

const MODULE = new URL('./exact-paths.js', import.meta.url).href

/** Runs a script with arguments from a shell, because Node can only pass arguments that are UTF-8. */
function run(script: string, shell: string, cwd: string = '/'): unknown {
  const code = `import { absolutePath, exactArguments } from '${MODULE}'; console.log(JSON.stringify(${script}))`
  const program = `cd "$(printf '${cwd}')" && exec "$0" --no-warnings --input-type=module -e "$1" -- ${shell}`
  return JSON.parse(execFileSync('sh', ['-c', program, process.execPath, code], { encoding: 'utf8' }))
}

test('arguments that are no UTF-8 keep their bytes', { skip: process.platform !== 'linux' }, () => {
  const given = run(
    '(await exactArguments(process.argv)).slice(1)',
    `send "$(printf 'Caf\\351.txt')" é '' "$(printf '\\357\\277\\275')" --to all`,
  )
  assert.deepEqual(given, ['send', 'Caf\udce9.txt', 'é', '', '\ufffd', '--to', 'all'])
  assert.deepEqual(run('(await exactArguments(process.argv)).slice(1)', 'send a'), ['send', 'a'])
})

test('a path is relative to the directory as it is called, in whatever encoding', { skip: process.platform !== 'linux' }, (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'polycast-paths-'))
  t.after(() => rmSync(folder, { recursive: true }))
  mkdirSync(Buffer.from(join(folder, 'été'), 'latin1'))
  assert.equal(run("await absolutePath('a', 'send')", '', `${folder}/\\351t\\351`), `${folder}/\udce9t\udce9/a`)
  assert.equal(run("await absolutePath('/b', 'send')", '', `${folder}/\\351t\\351`), '/b')
})
