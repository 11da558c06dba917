import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ErrorRow } from '../../system/error-table.ts'
import { failure } from '../client/failure.ts'
import { adviceOverSsh } from './ssh-advice.ts'

test('no advice of the table says to add a flag that was given', async () => {
  const { ERRORS } = await import('../../system/error-table.ts')
  const flags = { sudo: true, passwordFile: 'secret', release: true, force: true, mkdir: true, sshCache: '/cache', upload: true }
  for (const [code, row] of Object.entries<ErrorRow>(ERRORS))
    for (const { advice = '' } of [row, ...Object.values(row.variants ?? {})])
      assert.doesNotMatch(
        adviceOverSsh({ code, advice }, flags),
        /add --(?:sudo|ask-password|release|force)|with --mkdir|--ssh-cache names/i,
      )
})

test('advice keeps the flags that were not given, and assumes no agent', async () => {
  const { body: denied } = await failure('ssh-failed', { host: 'web1', reason: 'Permission denied', variant: 'login' })
  assert.equal(adviceOverSsh(denied, {}), denied.advice)
  assert.equal(adviceOverSsh(denied, { askPassword: true }), 'Check the user and the key. For a passphrase, use ssh-add.')
  assert.match(adviceOverSsh({ code: 'dest-not-writable', advice: '' }, {}), /add --sudo/)
  assert.match(adviceOverSsh({ code: 'dest-not-writable', advice: '' }, { sudoUser: 'www' }), /^Hosts write as www/)
  const { body: cancelled } = await failure('cancelled', { reason: 'Ctrl-C' })
  assert.doesNotMatch(adviceOverSsh(cancelled, {}), /Agents/)
})

test('a refused link keeps its own advice', () => {
  const error = { code: 'dest-not-writable', advice: 'Remove the link.', params: { variant: 'link' } } as const
  assert.equal(adviceOverSsh(error, { ssh: ['web1'], sudo: true }), 'Remove the link.')
})

test('the undo that a paused release proposes has the same rights, quoted for a shell', () => {
  const paused = { code: 'delivery-paused', advice: '' } as const
  assert.match(adviceOverSsh(paused, { release: true, sudo: true }), /--ssh … --sudo brings/)
  assert.match(adviceOverSsh(paused, { release: true, sudoUser: 'web admin' }), /--ssh … --sudo-user 'web admin' brings/)
})

test('a paused undo does not propose an undo', () => {
  assert.doesNotMatch(adviceOverSsh({ code: 'delivery-paused', advice: '' }, { sudo: true }), /undo/)
})
