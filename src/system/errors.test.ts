import assert from 'node:assert/strict'
import { mkdtemp, open, readFile, rm } from 'node:fs/promises'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { PolycastError, asLines, asPolycastError, deserialiseError, fail, isPolycastError, placeholders, serialiseError } from './errors.ts'
import { errnoOf, fromErrno } from './errno.ts'
import { ERRORS } from './error-table.ts'
import type { ErrnoContext } from './errno.ts'
import type { ErrorCode, ErrorRow } from './error-table.ts'

const codes = Object.keys(ERRORS) as ErrorCode[]

function example(code: ErrorCode): PolycastError {
  const row: ErrorRow = ERRORS[code]
  const names = [...placeholders(row.message + row.advice), ...placeholders(row.message, '?'), ...(row.details ?? [])]
  return new PolycastError(code, Object.fromEntries(names.map((name, index) => [name, index === 0 ? `the-${name}` : index])))
}

test('every row is a sentence with an advice, a status and an exit code', () => {
  for (const code of codes) {
    const row: ErrorRow = ERRORS[code]
    assert.match(code, /^[a-z]+(-[a-z]+)*$/)
    if (code !== 'usage') assert.match(row.message, /^[A-Z{].*\.$/, code)
    assert.match(row.advice, /^[A-Za-z{]/, code)
    assert.ok(row.status >= 400 && row.status < 600, code)
    assert.ok([1, 2, 3, 4].includes(example(code).exitCode), code)
  }
})

test('an error is filled from its params and carries what the table says', () => {
  const cause = new Error('disk')
  const error = fail('content-pinned', { id: 'abcd' }, cause)
  assert.equal(error.message, 'The content abcd is pinned, so it is not removed.')
  assert.equal(error.advice, 'Unpin it with: polycast content unpin abcd — or remove it anyway with --force.')
  assert.deepEqual(
    [error.code, error.status, error.exitCode, error.isRetryable, error.name],
    ['content-pinned', 409, 1, false, 'PolycastError'],
  )
  assert.equal(error.cause, cause)
  assert.ok(isPolycastError(error) && isPolycastError(error, 'content-pinned') && !isPolycastError(error, 'usage'))
})

test('a param that looks like a placeholder or a pattern is put in as it is', () => {
  assert.equal(fail('path-not-found', { path: '/a/{path}/$&' }).message, 'There is no file or directory /a/{path}/$&.')
})

test('control characters in a param are escaped in the texts, even after the error is sent to another node', () => {
  const path = 'a\nweb1: done\r\u001b[2J\u202e\u{e0001}'
  const error = fail('dest-exists-as-directory', { path })
  assert.equal(error.params['path'], path)
  for (const { message, advice } of [error, deserialiseError(serialiseError(error))])
    for (const text of [message, advice]) assert.ok(text.includes(String.raw`a\nweb1: done\r\u001b[2J\u202e\u{e0001}`), text)
  const quoting = fail('agent-not-started', { reason: 'it has ended', lines: asLines('one\u001b\ntwo.\n'), log: 'log' })
  assert.equal(quoting.message, 'The agent has not started: it has ended\none\\u001b\ntwo.')
})

test('a variant has all the params that it needs, and an unknown one shows the text of its row', () => {
  for (const code of codes) {
    const { params, message } = example(code)
    const worded = (variant: string): PolycastError => deserialiseError({ code, params: { ...params, variant } })
    for (const unknown of ['from-the-future', 'constructor']) assert.equal(worded(unknown).message, message)
    for (const variant of Object.keys((ERRORS[code] as ErrorRow).variants ?? {})) {
      const text = worded(variant).message + worded(variant).advice
      assert.notEqual(text, message + example(code).advice)
      assert.doesNotMatch(text, /\{\w+\}/, `${code} ${variant}`)
    }
  }
})

test('an error of any code is unchanged by being serialised and deserialised', () => {
  for (const code of codes) {
    const error = example(code)
    const back = deserialiseError(JSON.parse(JSON.stringify(serialiseError(error))))
    assert.deepEqual(serialiseError(back), serialiseError(error))
    assert.doesNotMatch(back.message + back.advice, /\{\w+\}/, code)
  }
})

test('a serialised error has neither stack nor cause', () => {
  const body = serialiseError(fail('no-space', { path: '/d' }, new Error('secret')))
  assert.deepEqual(Object.keys(body).sort(), ['advice', 'code', 'exitCode', 'isRetryable', 'message', 'params'])
  assert.ok(!JSON.stringify(body).includes('secret'))
})

test('an error that does not come from the table gets the code internal', () => {
  const error = asPolycastError(new TypeError('x is undefined'))
  assert.equal(error.code, 'internal')
  assert.match(error.message, /x is undefined/)
  assert.equal(asPolycastError('text').message, 'This should not have happened: text.')
})

test('an error from another node is bounded before it is used', () => {
  for (const body of [
    undefined,
    null,
    7,
    'x',
    [],
    {},
    { code: 7 },
    { code: 'constructor' },
    { code: '__proto__' },
    { code: 'no-space' },
    { code: 'no-space', params: { path: {} } },
  ]) {
    assert.equal(deserialiseError(body).code, 'internal')
  }
  assert.match(deserialiseError({ code: 'from-the-future', message: 'The moon is full.' }).message, /from-the-future: The moon is full/)
  const long = deserialiseError({ code: 'no-space', params: { path: `\u001b[2J${'x'.repeat(100_000)}` } })
  assert.equal(long.code, 'no-space')
  assert.ok(long.message.length < 5000)
  assert.ok(!long.message.includes('\u001b'))
})

test('errnos that share an error code still have different messages', () => {
  const said = (code: string): string => fromErrno({ code }, { doing: 'write-dest', path: '/d/f' }).message
  assert.match(said('ENOSPC'), /is full/)
  assert.match(said('EDQUOT'), /disk quota/)
  assert.match(said('EMFILE'), /^This process/)
  assert.match(said('ENFILE'), /^This machine/)
})

test('the error code for an errno depends on the operation that failed', () => {
  const path = '/data/in/file'
  const cases: [string, ErrnoContext, ErrorCode][] = [
    ['ENOSPC', { doing: 'write-dest', path }, 'no-space'],
    ['EDQUOT', { doing: 'data-dir', path }, 'no-space'],
    ['EACCES', { doing: 'write-dest', path }, 'dest-not-writable'],
    ['EROFS', { doing: 'write-dest', path }, 'dest-not-writable'],
    ['ENOENT', { doing: 'write-dest', path }, 'dest-missing-directory'],
    ['ENOTDIR', { doing: 'write-dest', path }, 'dest-missing-directory'],
    ['EISDIR', { doing: 'write-dest', path }, 'dest-exists-as-directory'],
    ['EEXIST', { doing: 'write-dest', path }, 'dest-exists'],
    ['ENOENT', { doing: 'read-path', path }, 'path-not-found'],
    ['ENOTDIR', { doing: 'read-path', path }, 'path-not-found'],
    ['EACCES', { doing: 'read-path', path }, 'path-not-readable'],
    ['EACCES', { doing: 'data-dir', path }, 'data-dir-unusable'],
    ['ENOTDIR', { doing: 'data-dir', path }, 'data-dir-unusable'],
    ['EADDRINUSE', { doing: 'listen', address: '127.0.0.1:1', purpose: 'gossip' }, 'address-in-use'],
    ['EADDRNOTAVAIL', { doing: 'listen', address: '127.0.0.1:1', purpose: 'gossip' }, 'address-unusable'],
    ['EMFILE', { doing: 'read-path', path }, 'too-many-open-files'],
  ]
  for (const [errno, context, code] of cases) {
    const error = fromErrno(Object.assign(new Error('from Node'), { code: errno }), context)
    assert.equal(error.code, code, `${errno} while ${context.doing}`)
  }
  assert.equal(fromErrno(Object.assign(new Error('x'), { code: 'ENOENT' }), { doing: 'write-dest', path }).params['path'], '/data/in')
  assert.equal(fromErrno(Object.assign(new Error('x'), { code: 'ERR_ASSERTION' }), { doing: 'read-path', path }).code, 'internal')
  const own = fail('cancelled', { reason: 'Ctrl-C' })
  assert.equal(fromErrno(own, { doing: 'read-path', path }), own)
})

test('the advice for a data directory is to repair its disk if that has failed, and otherwise to change its owner', () => {
  const advice = (code: string): string => fromErrno(Object.assign(new Error('x'), { code }), { doing: 'data-dir', path: '/data' }).advice
  for (const errno of ['EROFS', 'EIO']) assert.match(advice(errno), /^Look for errors of that disk/)
  assert.match(advice('EACCES'), /chown/)
})

test('the errnos of a real file system and a real socket are recognised', async (t) => {
  const directory = await mkdtemp(join(tmpdir(), 'polycast-errors-'))
  t.after(() => rm(directory, { recursive: true, force: true }))
  const missing = join(directory, 'missing')
  const readError = await readFile(missing).catch((error: unknown) => error)
  assert.equal(fromErrno(readError, { doing: 'read-path', path: missing }).code, 'path-not-found')
  const writeError = await open(directory, 'w').catch((error: unknown) => error)
  assert.equal(fromErrno(writeError, { doing: 'write-dest', path: directory }).code, 'dest-exists-as-directory')

  const first = createServer()
  await new Promise<void>((resolve) => first.listen(0, '127.0.0.1', resolve))
  t.after(() => first.close())
  const address = first.address()
  assert.ok(address !== null && typeof address === 'object')
  const second = createServer()
  const listenError = await new Promise((resolve) => second.once('error', resolve).listen(address.port, '127.0.0.1'))
  const error = fromErrno(listenError, { doing: 'listen', address: `127.0.0.1:${address.port}`, purpose: 'gossip' })
  assert.equal(error.code, 'address-in-use')
})

test('an errno is found in causes and in aggregated errors', () => {
  const inner = Object.assign(new Error('inner'), { code: 'ECONNREFUSED' })
  assert.equal(errnoOf(new Error('outer', { cause: inner })), 'ECONNREFUSED')
  assert.equal(errnoOf(new AggregateError([inner])), 'ECONNREFUSED')
  assert.equal(errnoOf(new Error('none')), undefined)
  const loop: { cause?: unknown } = {}
  loop.cause = loop
  assert.equal(errnoOf(loop), undefined)
})

test('running out of file descriptors is not an internal error, however Node reports it', () => {
  const codeOf = (message: string, fields: object): string => asPolycastError(Object.assign(new Error(message), fields)).code
  assert.equal(codeOf('open', { code: 'ENFILE', path: '/a' }), 'too-many-open-files')
  assert.equal(codeOf('Worker initialization failure: EMFILE', { code: 'ERR_WORKER_INIT_FAILED' }), 'too-many-open-files')
  assert.equal(codeOf('Unknown system error 24', { code: 'ERR_SYSTEM_ERROR', info: { errno: 24 } }), 'too-many-open-files')
  assert.equal(codeOf('Worker initialization failure: EAGAIN', { code: 'ERR_WORKER_INIT_FAILED' }), 'internal')
  assert.equal(codeOf('no file is named EMFILE', {}), 'internal')
})

test('a full disk is reported as no-space for any write, but the inotify limit is not', () => {
  const errorOf = (fields: object): PolycastError => asPolycastError(Object.assign(new Error('no space'), fields))
  assert.equal(errorOf({ code: 'ENOSPC', syscall: 'write' }).code, 'no-space')
  assert.equal(
    errorOf({ code: 'EDQUOT', syscall: 'open', path: '/srv/a' }).message,
    'The user that writes /srv/a has reached its disk quota.',
  )
  assert.equal(errorOf({ code: 'ENOSPC', syscall: 'watch' }).code, 'internal')
})

test('an I/O error of any call is reported as a fault of the disk, and not of Polycast', () => {
  const error = asPolycastError(Object.assign(new Error('EIO: i/o error, fsync'), { code: 'EIO', syscall: 'fsync' }))
  assert.deepEqual([error.code, error.message], ['disk-error', 'A file system of this machine has failed: EIO: i/o error, fsync.'])
})

test('when a write fails and the closing of its file fails too, the error is that of the write', async () => {
  const failure = (code: string): Promise<void> => Promise.reject(Object.assign(new Error(code), { code, syscall: 'write' }))
  const write = async (): Promise<void> => {
    await using file = { write: () => failure('ENOSPC'), [Symbol.asyncDispose]: () => failure('EIO') }
    await file.write()
  }
  const error = await write().catch((thrown: unknown) => thrown)
  assert.deepEqual([errnoOf(error), asPolycastError(error).code], ['ENOSPC', 'no-space'])
})

test('when an agent of 0.6.0 refuses an upgrade for its Node, the message says what to do', () => {
  assert.match(deserialiseError({ code: 'upgrade-refused', params: { variant: 'old-node' } }).message, /Node is too old.*up --ssh/)
})
