import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ProxySettings } from '../../transfer/sources/proxies/proxy.ts'
import { proxiesOfAgent, proxiesOfCommand } from './way-out.ts'

const UNSET = { httpProxy: '', httpsProxy: '', noProxy: '' }
const MARK = { proxy: 'stored:1', noProxy: '.stored' }
const SHELL = { HTTPS_PROXY: 'shell:2', NO_PROXY: '.shell' }

const chosen = ({ https, exceptions }: ProxySettings): string[] => [https.url, exceptions]

test('a command replaces the stored exceptions only together with the proxy', () => {
  assert.deepEqual(chosen(proxiesOfCommand(UNSET, MARK, {})), ['stored:1', '.stored'])
  assert.deepEqual(chosen(proxiesOfCommand(UNSET, MARK, { NO_PROXY: '.shell' })), ['stored:1', '.stored'])
  assert.deepEqual(chosen(proxiesOfCommand(UNSET, MARK, SHELL)), ['shell:2', '.shell'])
  assert.deepEqual(chosen(proxiesOfCommand(UNSET, MARK, { HTTPS_PROXY: 'shell:2' })), ['shell:2', ''])
})

test('the agent takes the proxy of its environment only if none is stored', () => {
  assert.deepEqual(chosen(proxiesOfAgent(UNSET, MARK, SHELL)), ['stored:1', '.stored'])
  for (const mark of [undefined, { proxy: '', noProxy: '' }])
    assert.deepEqual(chosen(proxiesOfAgent(UNSET, mark, SHELL)), ['shell:2', '.shell'])
})

test('the proxy options take precedence, both for the agent and for a command', () => {
  for (const choose of [proxiesOfAgent, proxiesOfCommand]) {
    assert.deepEqual(chosen(choose({ ...UNSET, httpsProxy: 'option:3', noProxy: '.option' }, MARK, SHELL)), ['option:3', '.option'])
    assert.deepEqual(chosen(choose({ ...UNSET, noProxy: '.option' }, MARK, {})), ['stored:1', '.option'])
  }
})
