import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import path from 'node:path'
import test from 'node:test'

test('this engine knows all that it is told: it says so where it does not, but goes on', () => {
  const script = `import { tuneEngine } from '${new URL('v8-tuning.js', import.meta.url).href}'; tuneEngine()`
  const { status, stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], {
    encoding: 'utf8',
    timeout: 60_000,
  })
  assert.deepEqual({ status, stdout, stderr }, { status: 0, stdout: '', stderr: '' })
})

test('lifted flags give the engine its first cache tag again', () => {
  const script = `import { liftTuning, tuneEngine } from '${new URL('v8-tuning.js', import.meta.url).href}'
    import { cachedDataVersionTag as tag } from 'node:v8'
    const usual = tag()
    tuneEngine()
    const tuned = tag()
    liftTuning(usual)
    console.log(tuned === usual, tag() === usual)`
  const { stdout, stderr } = spawnSync(process.execPath, ['--input-type=module', '-e', script], { encoding: 'utf8', timeout: 60_000 })
  assert.deepEqual({ stdout, stderr }, { stdout: 'false true\n', stderr: '' })
})

test('an agent whose installation lacks the binary of the hash says what to do', () => {
  const { status, stdout, stderr } = spawnSync(process.execPath, [path.join(import.meta.dirname, 'main.js'), 'agent', '--print-config'], {
    encoding: 'utf8',
    timeout: 60_000,
    // The package loads this path instead of its own binary.
    env: { ...process.env, NAPI_RS_NATIVE_LIBRARY_PATH: path.join(import.meta.dirname, 'missing.node') },
  })
  assert.deepEqual([status, stdout, stderr.split('\n').length], [1, '', 3], stderr)
  assert.match(stderr, /^polycast: The agent cannot start: .*\n.*without that\.\n$/)
})
