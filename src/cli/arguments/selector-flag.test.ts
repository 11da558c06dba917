import assert from 'node:assert/strict'
import { test } from 'node:test'
import * as fc from 'fast-check'
import type { Context } from '../client/context.ts'
import { namesInList, selectorOf } from './selector-flag.ts'

/** Parses a value of `--to` in a cluster of web1, web2, Db and DB. Returns the selector, followed by the notes that were printed. */
async function read(to: string): Promise<string[]> {
  const notes: string[] = []
  const json = (): Promise<unknown> => Promise.resolve({ members: ['web1', 'web2', 'Db', 'DB'].map((name) => ({ name })) })
  const selector = await selectorOf({ api: { json }, note: (text: string) => notes.push(text) } as unknown as Context, to)
  return [selector, ...notes]
}

test('bare names become terms, and selectors stay as they are', async () => {
  for (const to of ['web1,web2', ' web1, web2,', 'WEB1,web2,web1', 'name=web1,web2'])
    assert.deepEqual(await read(to), ['name=web1,name=web2'])
  for (const to of ['all', 'role=web', 'name=WEB1,name=x', 'role=web,name=web1']) assert.deepEqual(await read(to), [to])
})

test('unknown names are passed on, since the agent refuses them', async () => {
  assert.deepEqual(await read('web1,wbe2,db'), ['name=web1,name=wbe2,name=db'])
})

test('values that are empty, ambiguous or too long are refused in plain words', async () => {
  for (const [to, message] of [
    ['', /--to is empty/],
    [',', /--to has no names/],
    ['@', /lacks the name of a file/],
    ['@/nowhere/hosts', /\/nowhere\/hosts/],
    ['web1,all', /"all" as a name/],
    ['web*', /"web\*", which is not a name/],
    ['web1,role=db', /mixes the name web1 with tags/],
    [Array.from({ length: 30_000 }, (_, index) => `host${index}`).join(), /30000 names, which is too many/],
  ] as const)
    await assert.rejects(read(to), message)
})

test('a list gives the same names however it is saved', async () => {
  const encodings: ((text: string) => Uint8Array)[] = [
    (text) => Buffer.from(text),
    (text) => Buffer.from(text, 'latin1'),
    (text) => Buffer.from(`\uFEFF${text}`),
    (text) => Buffer.from(`\uFEFF${text}`, 'utf16le'),
    (text) => Buffer.from(`\uFEFF${text}`, 'utf16le').swap16(),
  ]
  const forms = fc.constantFrom('%', '  %\t', '% # für später', '"%"', '%,', '%;;', 'name=%', '# old\n\n%')
  const lines = fc.array(fc.tuple(fc.stringMatching(/^[b-z][\w.-]{0,20}$/), forms), { minLength: 1 })
  const saving = fc.tuple(fc.constantFrom('\n', '\r\n', '\r'), fc.constantFrom('', '\n'), fc.constantFrom(...encodings))
  const property = fc.property(lines, saving, async (entries, [lineEnd, end, encode]) => {
    const text = entries.map(([name, form]) => form.replace('%', name)).join('\n') + end
    assert.deepEqual(
      await namesInList(encode(text.replaceAll('\n', lineEnd)), 'f'),
      entries.map(([name]) => name),
    )
  })
  await fc.assert(property, { seed: 1 })
  assert.deepEqual(await namesInList(Buffer.from('web1 web2\n'), 'f'), ['web1', 'web2'])
})

test('a semicolon begins a comment, unless it comes directly after a name', async () => {
  const text = '; web3\n;web4\n\t; web5, web6\nweb1 ; replaces web7\nweb2;db1; db2\n'
  assert.deepEqual(await namesInList(Buffer.from(text), 'f'), ['web1', 'web2', 'db1', 'db2'])
  await assert.rejects(namesInList(Buffer.from('; web3\n'), 'f'), /The list f has no names/)
})

test('an empty list is refused, and an entry that is not a name is reported with its line', async () => {
  await assert.rejects(namesInList(Buffer.from('# none\n\n'), 'f'), /The list f has no names/)
  await assert.rejects(namesInList(Buffer.from('web1\nweb2 replaces web7\n'), 'f'), /Line 2 of f has "web2 replaces web7"/)
  await assert.rejects(namesInList(Buffer.from('role=web\n'), 'f'), /Line 1 of f has "role=web"/)
})
