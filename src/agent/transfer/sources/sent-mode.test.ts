import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { koffi, readableBy } from '../../../outputs/testing/attributes.ts'
import { temporaryDirectory } from '../../../outputs/testing/sample-source.ts'
import { sentMode } from './sent-mode.ts'

test('Windows sends directories, scripts and ELF files with 0755, and other files with 0644', (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'polycast-modes-'))
  t.after(() => rmSync(folder, { recursive: true }))
  const file = join(folder, 'file')
  const modeWith = (text: string, reported: number): number => {
    writeFileSync(file, text)
    return sentMode(file, 'file', reported, 'win32')
  }
  for (const text of ['#!/bin/sh\n', '#!', '\x7fELF\x02\x01']) assert.equal(modeWith(text, 0o100666), 0o755, text)
  for (const text of ['', '#', '# !', ' #!/bin/sh', '\x7fEL', 'MZ']) assert.equal(modeWith(text, 0o100777), 0o644, text)
  assert.equal(modeWith('read-only', 0o100444), 0o644)
  assert.equal(sentMode(folder, 'directory', 0o40666, 'win32'), 0o755)
  assert.equal(sentMode(join(folder, 'gone'), 'file', 0o100666, 'win32'), 0o644)
})

test('other systems send the permissions that they report, and of the special bits only the sticky bit of a directory', () => {
  assert.equal(sentMode('any', 'file', 0o105666, 'linux'), 0o666)
  assert.equal(sentMode('any', 'directory', 0o43700, 'darwin'), 0o1700)
})

test('a file whose access control list lets one user read is sent without the bits of the mask', (t) => {
  const folder = temporaryDirectory(t)
  const [file, link] = [join(folder, 'key'), join(folder, 'link')]
  writeFileSync(file, '')
  symlinkSync(file, link)
  assert.equal(sentMode(file, 'file', 0o100640), 0o640)
  if (koffi?.set(file, 'system.posix_acl_access', readableBy(33)) !== true) return t.skip('NOT RUN: no access lists here')
  for (const path of [file, link]) assert.equal(sentMode(path, 'file', statSync(path).mode), 0o600)
})
