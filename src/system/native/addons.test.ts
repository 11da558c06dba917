import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const MODULES = join(import.meta.dirname, '../../../node_modules')
const { header } = process.report.getReport() as { header: { glibcVersionRuntime?: string } }
const skip = header.glibcVersionRuntime === undefined || !fs.existsSync(join(MODULES, 'koffi'))

test('a thread gets the addons of the main thread after the installation was removed', { skip }, (t) => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'polycast-addons-'))
  t.after(() => fs.rmSync(folder, { recursive: true }))
  for (const name of ['@napi-rs', '@koromix', 'koffi'])
    fs.cpSync(join(MODULES, name), join(folder, 'node_modules', name), { recursive: true, dereference: true })
  fs.copyFileSync(join(import.meta.dirname, 'addons.js'), join(folder, 'addons.mjs'))
  const script = `
    import { rmSync } from 'node:fs'
    import { isMainThread, Worker } from 'node:worker_threads'
    import { loadAddon } from './addons.mjs'
    const [{ Blake3Hasher }, koffi] = ['@napi-rs/blake-hash', 'koffi'].map(loadAddon)
    if (isMainThread) {
      rmSync(new URL('./node_modules', import.meta.url), { recursive: true })
      new Worker(new URL(import.meta.url))
    } else {
      const closed = koffi.load(null).func('close', 'int', ['int'])(-1)
      console.log(new Blake3Hasher().digest('hex').slice(0, 8), closed, koffi.errno(), typeof koffi.address(new ArrayBuffer(8)))
    }`
  fs.writeFileSync(join(folder, 'main.mjs'), script)
  assert.equal(execFileSync(process.execPath, [join(folder, 'main.mjs')], { encoding: 'utf8' }), 'af1349b9 -1 9 bigint\n')
})
