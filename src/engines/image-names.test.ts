/** Names as people type them. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseImage, parseMirror, parseRegistry } from './image-names.ts'

test('images are named as the engines name them', () => {
  const digest = `sha256:${'a'.repeat(64)}`
  const images: Readonly<Record<string, string>> = {
    alpine: 'docker.io/library/alpine:latest',
    'alpine:3.20': 'docker.io/library/alpine:3.20',
    'example/app': 'docker.io/example/app:latest',
    'docker.io/alpine': 'docker.io/library/alpine:latest',
    'index.docker.io/example/app:1': 'docker.io/example/app:1',
    'ghcr.io/example/deep/app:v1.2_3-x': 'ghcr.io/example/deep/app:v1.2_3-x',
    'localhost/app': 'localhost/app:latest',
    'registry.example.com:5000/app': 'registry.example.com:5000/app:latest',
    [`docker://quay.io/example/app@${digest}`]: `quay.io/example/app@${digest}`,
    [`alpine:3.20@${digest}`]: `docker.io/library/alpine:3.20@${digest}`,
  }
  assert.deepEqual(
    Object.keys(images).map((typed) => parseImage(typed).reference),
    Object.values(images),
  )
  for (const typed of ['', ' ', 'UPPER', 'a b', '/app', 'app:', 'app@sha256:12', '-x', '--help', 'app;ls', 'ghcr.io/'])
    assert.throws(() => parseImage(typed), typed)
})

test('registries and mirrors may be typed as addresses of the web; what is neither is refused', () => {
  assert.equal(parseRegistry('https://GHCR.io/v2/'), 'ghcr.io')
  assert.equal(parseRegistry('registry-1.docker.io'), 'docker.io')
  assert.equal(parseRegistry('[2001:db8::1]:5000'), '[2001:db8::1]:5000')
  for (const typed of ['', 'ghcr.io/example', '*', '../etc', '_default', 'a"b', 'a\nb']) assert.throws(() => parseRegistry(typed), typed)
  assert.equal(parseMirror('http://127.0.0.1:5001/').url, 'http://127.0.0.1:5001')
  assert.equal(parseMirror('localhost:5001').isLocal, true)
  for (const typed of ['', '127.0.0.1', '127.0.0.1:0', '127.0.0.1:65536', 'https://127.0.0.1:5001', 'a b:1'])
    assert.throws(() => parseMirror(typed), typed)
})
