import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, fchmodSync, fstatSync, openSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { MAIN } from '../testing/test-cli.ts'

const { TestApi } = await import('../../agent/api/http/testing/test-api.ts')

test('an export or an archive for support that the shell sends into a file makes that file private', async (t) => {
  const api = await TestApi.open(t, ['seed1'])
  const env = { ...process.env, POLYCAST_API: `http://127.0.0.1:${api.port}`, POLYCAST_DATA: api.bed.directory }
  for (const command of [['catalog', 'export'], ['support']]) {
    const output = openSync(join(api.bed.directory, `${command[0]}.out`), 'w')
    t.after(() => closeSync(output))
    fchmodSync(output, 0o644)
    const ended = await once(spawn(process.execPath, [MAIN, ...command, '-'], { env, stdio: ['ignore', output, 'ignore'] }), 'exit')
    assert.deepEqual([ended[0], fstatSync(output).mode & 0o777], [0, 0o600], command[0])
  }
})
