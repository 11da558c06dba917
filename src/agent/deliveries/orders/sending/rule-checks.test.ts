import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { after, test } from 'node:test'
import { choiceOf } from './order-choice.ts'
import type { RuledOrder } from './rule-checks.ts'

const top = mkdtempSync(join(tmpdir(), 'polycast-rules-'))
const site = join(top, 'site')
after(() => rmSync(top, { recursive: true }))
for (const name of ['index.py', 'secret.key', 'node_modules/a', 'logs/app/today', 'Network/a.png', 'a, .b', 'My Files/c']) {
  mkdirSync(dirname(join(site, name)), { recursive: true })
  writeFileSync(join(site, name), '')
}

const DELETING = { dest: '/srv/www', placing: { delete: true } }
const check = (exclude: string[], order: RuledOrder = {}): Promise<unknown> =>
  choiceOf({ exclude, ...order }, { kind: 'path', path: site }, true, undefined)

test('an unmistakable list or full path is refused in an order that removes files, whatever the source has', async () => {
  const lists = ['uploads/, .env', 'uploads,.env', 'uploads .env', 'uploads/ cache', 'uploads;.env', '*.log *.tmp', 'uploads,']
  const others = ['{uploads,cache}', '*.{log,tmp}', '["uploads", "cache"]', '"uploads"', "'uploads' 'cache'", '- uploads', 'P uploads']
  const groups = ['(uploads|.env)', '@(uploads|cache)', '^(uploads|\\.env)$']
  for (const rule of [...lists, ...others, ...groups, '/srv/www/uploads', `${site}/uploads`]) {
    for (const order of [DELETING, { ...DELETING, placing: { replace: true } }])
      await assert.rejects(check([rule], order), { code: 'exclusion-misread' }, rule)
    await check([rule])
    await check([rule], { ...DELETING, allow: ['exclusion-misread'] })
  }
})

test('a misread rule is refused in any order if the files that it means would be sent', async () => {
  const rules = ['node_modules,cache', 'node_modules logs', 'cache|logs', '[cache, logs]', '*.{key,pem}', 'logs\\app', '.\\logs', ' logs']
  for (const rule of [
    ...rules,
    '^logs/',
    '.*\\.key$',
    'cache\\|logs',
    'cache\\nlogs',
    'logs # too large',
    'site/logs',
    `${site}/secret.key`,
  ])
    await assert.rejects(check([rule]), { code: 'exclusion-misread', message: /which would be sent/ }, rule)
  await assert.rejects(check(['logs,cache', '/*', '!/logs'], { sources: ['logs'] }), { code: 'exclusion-misread' })
})

test('real names, escaped names and the lines of the usual templates pass', async () => {
  const real = ['a, .b', 'My Files/', 'x\\,\\ .y', '\\{a\\,b\\}', 'User Uploads/', 'Smith, John.pdf', 'Screenshot *.png', '{{name}}']
  const templates = ['*.py,cover', '*,cover', '*.py[cod]', 'Network Trash Folder', 'Temporary Items', 'Generated\\ Files/', '\\#*\\#']
  const more = ['*- [Bb]ackup ([0-9]).rdl', '* 2.*', '*conflicted copy*', '~$*', '*$py.class', '[Dd]ebug/', '/site', 'site/*', 'cache ']
  await check([...real, ...templates, ...more, '*/logs', '*:Zone.Identifier', '[._]*.s[a-v][a-z]', '.\\#*', 'Icon[\\r]'], DELETING)
})

test('an exception is refused if nothing is excluded', async () => {
  await assert.rejects(check(['!*.py']), /nothing is excluded/)
  await assert.rejects(check(['!*.py', '/*', '!/logs'], { sources: ['logs'] }), /nothing is excluded/)
  await check(['*', '!*.py'])
  await check(['/*', '!/logs'], { sources: ['logs'] })
})
