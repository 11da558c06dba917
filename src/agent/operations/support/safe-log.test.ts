import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Random } from '../../../core/lib/random.ts'
import { fail } from '../../../system/errors.ts'
import { createLogger } from '../../monitoring/log.ts'
import { safeLog } from './safe-log.ts'
import { safeText } from './safe-text.ts'

const faultyHook = fail('config-invalid', { key: 'hooks', value: '"deploy MARKER"', where: '/etc/a.yaml:3', reason: '"MARKER" is wrong' })

/** The lines of a real logger, with a secret in each place that a log has. */
function linesIn(format: 'json' | 'text'): string[] {
  let text = ''
  const log = createLogger({ level: 'info', format, node: 'n1', destination: { write: (line) => (text += line) } })
  log.info({ script: 'deploy --pass MARKER', output: 'a "b" reason=MARKER\nMARKER', exitCode: 7 }, 'an event handler failed')
  log.info({ later: { reason: 'a} reason=MARKER', list: ['MARKER'] }, word: 'MARKER' }, 'a field of a later version')
  log.info(
    { address: '[fd00::1]:7946', source: 'https://store.example/app.tar?odd=MARKER', member: 'web1' },
    'publishing https://h/a?x=MARKER failed',
  )
  log.info({ reason: faultyHook.message }, 'the configuration is faulty')
  log.fatal({ logCode: 'agent-failed', err: faultyHook }, 'stopping')
  return text.split('\n')
}

for (const format of ['json', 'text'] as const) {
  test(`a log in the format ${format} keeps its story and loses its secrets, however it was stored`, () => {
    const forms = ['$&', '$&\r', '\uFEFF$&', '2026-12-26T06:00:00+0000 web1 polycast[812]: $&', '2026-12-26T06:00:00.123456789Z $&']
    assert.match(linesIn(format).join(), /MARKER/)
    for (const form of forms) {
      const safe = safeLog(linesIn(format).map((line) => line.replace(/.+/, form)))
      assert.doesNotMatch(safe, /MARKER/, form)
      assert.match(safe, /exitCode"?[:=]7[^]*https:\/\/store\.example\/app\.tar\?…[^]*web1[^]*The option hooks[^]*agent-failed/, form)
      assert.match(safe, /an event handler failed/)
    }
  })
}

test('lines of an unknown form are only counted', () => {
  const lines = ['+ export PASS=MARKER', '{"msg":"MARKER"', '{"other":"MARKER"}', `polycast: ${faultyHook.message}`, '  MARKER']
  assert.equal(
    safeLog([...lines, 'polycast.service: Main process exited, code=killed, status=9/KILL']),
    '[lines of an unknown form left out: 3]\npolycast: The option hooks cannot be [left out]\n[lines of an unknown form left out: 1]\n' +
      'polycast.service: Main process exited, code=killed, status=9/KILL\n',
  )
})

test('a line that was cut anywhere gives no secret away', () => {
  const random = new Random('cuts')
  const lines = [...linesIn('json'), ...linesIn('text')].filter((line) => line !== '')
  for (let round = 0; round < 1000; round++) {
    const line = lines[random.below(lines.length)]!
    const at = random.below(line.length)
    assert.doesNotMatch(safeLog([line.slice(0, at), line.slice(at)]), /MARK/, `${at} of ${line}`)
  }
})

test('running text loses users, queries, tokens and keys, and keeps names of things', () => {
  for (const text of [
    'https://user:MARKER@host/a',
    'https://user:MAR/KE#R@host/a',
    'socks5://MARKER@host',
    'user:MARKER@proxy:3128 refused',
    'GET /bucket/key?Policy=MARKER failed',
    'https://host/a#MARKER',
    'https://host/MARKER/shop/app.tar?a=b/c',
    'https://host/t/MARKER/',
    'https://host/a?mail=a@b&k=MARKER',
    'pc1.MARKERaaaaaaaaaaaaaaaaaaaaaaaa and pca1.MARKERaaaaaaaaaaaaaaaaaa.MARKER',
    `"MARKER${'a'.repeat(37)}="`,
    '-----BEGIN PRIVATE KEY-----\nMARKER',
    'the key AKIAMARKER1234567890 is unknown',
    'Bearer MARKERMARKER',
  ])
    assert.doesNotMatch(safeText(text), /MAR|KE#?R/, text)
  for (const text of [
    'https://registry.example:5000/app@sha256:0123',
    'Did you mean tags?',
    'The option advertise names another address.',
    'at read (file:///opt/node_modules/@napi-rs/index.js:1:2)',
    'polycast_http_requests_total{method="GET",route="/v1/contents/{id}/data",status="200"} 3',
  ])
    assert.equal(safeText(text), text)
})
