import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import { isPolycastError } from '../../../../system/errors.ts'
import { parseFtpLocation, type FtpLocation } from './ftp-location.ts'

const parse = (url: string, headers: Record<string, string> = {}): FtpLocation => parseFtpLocation(new URL(url), headers)
const basic = (pair: string): Record<string, string> => ({ authorization: `Basic ${Buffer.from(pair).toString('base64')}` })

test('a path begins at the folder of the login, or at the root with %2F or a second slash', () => {
  for (const [path, steps, name] of [
    ['a/b/c.iso', ['a', 'b', 'c.iso'], 'c.iso'],
    ['%2Fetc/motd', ['/etc', 'motd'], 'motd'],
    ['%2fetc%2fmotd', ['/etc/motd'], 'motd'],
    ['/etc//motd', ['/', 'etc', 'motd'], 'motd'],
    ['a b/ü%20100%', ['a b', 'Ã¼ 100%'], '%C3%BC%20100%'],
    ['ü x;type=i', ['Ã¼ x'], 'ü x'],
    ['%E9', ['é'], '%E9'],
    ['what?.txt', ['what?.txt'], 'what?.txt'],
  ] as const) {
    for (const scheme of ['ftp', 'ftps']) {
      const location = parse(`${scheme}://h/${path}`)
      assert.deepEqual([[...location.folders, location.file], location.name], [steps, name])
    }
  }
})

test('the port is 21, or 990 for ftps, and the host has its usual form', () => {
  const servers = ['ftp://h/a', 'ftps://H/a', 'ftps://h:21/a', 'ftps://0x7f.1:2121/a', 'ftps://[::1]/a'].map(
    (url) => parse(url).server.href,
  )
  assert.deepEqual(servers, ['ftp://h/', 'ftp://h:990/', 'ftp://h/', 'ftp://127.0.0.1:2121/', 'ftp://[::1]:990/'])
})

test('the login comes from Basic authentication', () => {
  assert.equal(parse('ftp://h/a').login, undefined)
  assert.deepEqual(parse('ftp://h/a', basic('ann:p:ü')).login, { user: 'ann', password: 'p:Ã¼' })
})

test('folders, ASCII mode, line breaks and other headers are refused, without showing a secret', () => {
  for (const [url, headers, words] of [
    ['ftp://h/pub/', {}, /a folder/],
    ['ftps://h', {}, /a folder/],
    ['ftp://h/pub;type=d', {}, /a folder/],
    ['ftp://h/a;type=A', {}, /binary/],
    ['ftps:///a', {}, /host/],
    ['ftp://h/a%0D%0ADELE%20b', {}, /line break/],
    ['ftp://h/a%00/b', {}, /line break/],
    ['ftp://h/a', basic('ann:secret\nDELE b'), /line break/],
    ['ftp://h/a', { authorization: 'Bearer secret' }, /no headers/],
    ['ftp://h/a', { cookie: 'secret' }, /no headers/],
  ] as const) {
    assert.throws(
      () => parse(url, headers),
      (error) => isPolycastError(error, 'source-unsupported') && words.test(error.message) && !error.message.includes('secret'),
      url,
    )
  }
})

test('any bytes of a name reach the server as they are, unless they would end the command', async () => {
  const property = fc.property(fc.uint8Array({ maxLength: 12 }), (bytes) => {
    const url = `ftp://h/x${Buffer.from(bytes).toString('hex').replaceAll(/../g, '%$&')}`
    if (bytes.some((byte) => [0, 10, 13].includes(byte))) assert.throws(() => parse(url), { code: 'source-unsupported' })
    else assert.equal(parse(url).file, `x${Buffer.from(bytes).toString('latin1')}`)
  })
  await fc.assert(property, { seed: 1, numRuns: 500 })
})
