import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import * as fs from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'

const ROOT = import.meta.dirname.slice(0, import.meta.dirname.lastIndexOf('/dist/'))

test('the hash loads where node_modules is a link, also after it was required and a pipe was looked at', (t) => {
  const folder = fs.mkdtempSync(join(tmpdir(), 'polycast-linked-'))
  t.after(() => fs.rmSync(folder, { recursive: true }))
  fs.symlinkSync(join(ROOT, 'node_modules'), join(folder, 'node_modules'))
  fs.writeFileSync(join(folder, 'package.json'), '{ "type": "module" }')
  for (const file of ['system/native/blake-hash.js', 'system/native/addons.js']) fs.cpSync(join(ROOT, 'dist', file), join(folder, file))
  const script = `
    import { fstatSync } from 'node:fs'
    import { createRequire } from 'node:module'
    createRequire(import.meta.url)('@napi-rs/blake-hash')
    fstatSync(1)
    const { Blake3Hasher } = await import('./system/native/blake-hash.js')
    process.stdout.write(new Blake3Hasher().digest('hex'))`
  fs.writeFileSync(join(folder, 'main.mjs'), script)
  assert.match(execFileSync(process.execPath, [join(folder, 'main.mjs')], { encoding: 'utf8' }), /^af1349b9f5f9a1a6/)
})

test('no other module of the product names the package', () => {
  const names = (fs.readdirSync(join(ROOT, 'src'), { recursive: true }) as string[]).filter((name) => /(?<!\.test)\.ts$/.test(name))
  const loaders = names.filter((name) => fs.readFileSync(join(ROOT, 'src', name), 'utf8').includes("'@napi-rs/blake-hash'"))
  assert.deepEqual(
    loaders.filter((name) => !name.includes('/testing/')),
    ['system/native/blake-hash.ts'],
  )
})
