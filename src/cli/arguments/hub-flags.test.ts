import assert from 'node:assert/strict'
import { mkdir, mkdtemp, rm, writeFile } from 'node:fs/promises'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { withoutUndefined } from '../../core/lib/testing/without-undefined.ts'
import { hubAccess } from './hub-flags.ts'

const API = 'http://127.0.0.1:7948'

test('the token comes from the same places as for the tools of Hugging Face, in their order', async (t) => {
  const home = await mkdtemp(join(tmpdir(), 'polycast-test-'))
  t.after(() => rm(home, { recursive: true }))
  assert.deepEqual(withoutUndefined(await hubAccess([], API, { HOME: home })), {})
  const files = { '.cache/huggingface/token': 'home', 'xdg/huggingface/token': 'xdg', 'hf/token': 'hf', path: 'path' }
  for (const [path, token] of Object.entries(files)) {
    await mkdir(dirname(join(home, path)), { recursive: true })
    await writeFile(join(home, path), ` ${token}\r\n`)
  }
  const environment: Record<string, string> = { HOME: home, HF_TOKEN: '' }
  for (const [name, value, token] of [
    ['HOME', home, 'home'],
    ['XDG_CACHE_HOME', join(home, 'xdg'), 'xdg'],
    ['HF_HOME', '~/hf', 'hf'],
    ['HF_TOKEN_PATH', '$HOME/path', 'path'],
    ['HUGGING_FACE_HUB_TOKEN', 'old', 'old'],
    ['HF_TOKEN', 'new\n', 'new'],
    ['HF_HUB_DISABLE_IMPLICIT_TOKEN', '1', undefined],
  ] as const) {
    environment[name] = value
    assert.equal((await hubAccess([], API, environment)).token, token, name)
  }
})

test('a token goes to another machine only by https, and a broken one is not shown', async () => {
  await assert.rejects(hubAccess([], 'http://agent.test:7948', { HF_TOKEN: 'a' }), /plain text/)
  assert.deepEqual(withoutUndefined(await hubAccess([], 'https://agent.test:7948', { HF_TOKEN: 'a' })), { token: 'a' })
  await assert.rejects(hubAccess([], API, { HF_TOKEN: 'se cret' }), { message: /^(?!.*cret).*HF_TOKEN/ })
})

test('patterns and the endpoint are passed on as they were written', async () => {
  const flags = [
    { flag: 'exclude', value: '!a' },
    { flag: 'include', value: '*.json' },
  ] as const
  const access = await hubAccess(flags, API, { HF_ENDPOINT: 'http://hub.test', HF_TOKEN: 'a' })
  assert.deepEqual(access, { endpoint: 'http://hub.test', token: 'a', include: ['*.json'], exclude: ['!a'] })
})
