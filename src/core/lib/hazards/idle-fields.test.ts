import assert from 'node:assert/strict'
import { test } from 'node:test'
import { idleFieldOf } from './idle-fields.ts'

test('a setting is refused exactly for the sources that do not read it', () => {
  const sources = ['/a', 'file:///a', 'name:a', 'https://example.com/a', 'S3://bucket/a', 's3://bucket/a/', 'hf://a/b']
  const cases = [
    [{ headers: { a: 'b' } }, '0001111'],
    [{ staleIfError: true }, '0001111'],
    [{ sourceKey: 'a' }, '0001110'],
    [{ s3: { region: 'a' } }, '0000110'],
    [{ placing: { times: true } }, '1110010'],
    [{ headers: {}, staleIfError: false, placing: { times: false } }, '1111111'],
  ] as const
  for (const [settings, taken] of cases)
    assert.equal(sources.map((source) => Number(idleFieldOf({ source, ...settings }) === undefined)).join(''), taken)
})

test('a destination is no pattern, unless it repeats the name of the source', () => {
  for (const dest of ['/srv/app-*', '/srv/*/public/', '/srv/{a,b}']) assert.match(idleFieldOf({ source: '/a', dest }) ?? '', /is a pattern/)
  for (const dest of ['/srv/a*b', '/srv/[id], {x}?']) assert.equal(idleFieldOf({ source: '/a*b', dest }), undefined)
})

test('a destination does not begin with a home, a variable or a host, which would become the name of a directory', () => {
  for (const dest of ['~', '~/app', '~deploy/app', '$HOME/app', '${APP_DIR}'])
    assert.match(idleFieldOf({ source: '/a', dest }) ?? '', /is not expanded/)
  for (const dest of ['web1:/srv/app', 'deploy@web1:~/app', 's3://bucket/a'])
    assert.match(idleFieldOf({ source: '/a', dest }) ?? '', /only a path/)
  for (const dest of ['./~deploy', '/srv/~a', '~$a.docx', '$id.tsx', 'app:1.4', 'dumps/10:00/'])
    assert.equal(idleFieldOf({ source: '/a', dest }), undefined)
})
