/** Two deploys over ssh that reach two hosts in opposite orders. The second runs whole while the first waits for a login. */
import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import path from 'node:path'
import { test } from 'node:test'
import { variation } from '#src/core/lib/testing/sampling.js'
import { BareHosts, DIRECT_HOST } from '../testing/bare-hosts.ts'
import { runCli, startCli, until } from '../testing/cluster.ts'

const isCleaning = (flag: string): boolean => flag === '--ssh-clean'

test('overlapping deploys', async (t) => {
  const hosts = new BareHosts(t)
  const tools = [...DIRECT_HOST.tools, 'node']
  hosts.add('web1', { ...DIRECT_HOST, tools })
  hosts.add('web2', { ...DIRECT_HOST, tools, login: 'if [ -e gate ]; then mv gate waiting; while [ -e waiting ]; do sleep 0.1; done; fi' })
  const ssh = ['--ssh', 'web1,web2', '--ssh-command', hosts.sshCommand, '--ssh-cache', '.cache', '--ssh-timeout', '3m']
  const build = (name: string, text: string): string => {
    mkdirSync(path.join(hosts.folder, name), { recursive: true })
    writeFileSync(path.join(hosts.folder, name, 'index'), text)
    return path.join(hosts.folder, name)
  }
  /** Returns the result of the first deploy, whose source is `first`. */
  const overlap = async (dest: string, first: string, second: string, ...flags: string[]) => {
    writeFileSync(hosts.at('web2', 'gate'), '')
    const running = startCli('send', first, '--dest', dest, ...ssh, ...flags)
    await until('the first deploy has web1', () => existsSync(hosts.at('web1', dest)) && existsSync(hosts.at('web2', 'waiting')))
    const other = await runCli('send', second, '--dest', dest, '--allow', 'other-source', ...ssh, ...flags.filter(isCleaning))
    assert.equal(other.code, 0, other.stdout + other.stderr)
    rmSync(hosts.at('web2', 'waiting'))
    return running.result
  }
  const [one, two] = [build('one', 'first'), build('two', 'second')]

  for (const way of ['direct', 'relay'])
    await t.test(`by the way ${way}, the deploy that leaves the hosts on different builds fails`, async () => {
      const { code, stdout } = await overlap(way, one, two, '--ssh-way', way)
      assert.deepEqual(
        ['web1', 'web2'].map((host) => readFileSync(hosts.at(host, way, 'index'), 'utf8')),
        ['second', 'first'],
      )
      assert.match(stdout, /^web1: failed +deploy-overlapped/m)
      assert.equal(code, 3)
    })

  await t.test('that holds for a single file too', async () => {
    assert.equal((await overlap('file', path.join(one, 'index'), path.join(two, 'index'))).code, 3)
  })

  for (const way of ['direct', 'relay'])
    await t.test(variation(`by the way ${way}, a deploy that has only added other files is no reason to fail`), async () => {
      const [a, b] = [build(`${way}-a`, 'a'), build(`${way}-b`, 'b')]
      const { code, stdout, stderr } = await overlap(`${way}-root`, `${a}*`, `${b}*`, '--ssh-way', way)
      assert.equal(code, 0, stdout + stderr)
    })

  await t.test(variation('a hook may change the delivered files'), async () => {
    const { code, stdout } = await runCli('send', one, '--dest', 'hooked', '--then', 'echo own >hooked/index', ...ssh)
    assert.equal(code, 0, stdout)
  })

  for (const way of ['direct', 'relay'])
    await t.test(`by the way ${way}, --ssh-clean and a hook hide no overlap and no dropped file, and nothing stays`, async () => {
      const [dest, flags] = [`clean-${way}`, ['--ssh-way', way, '--ssh-clean', '--then']]
      const { code, stdout } = await overlap(dest, one, two, ...flags, 'true')
      assert.deepEqual([code, /^web1: failed +deploy-overlapped/m.test(stdout)], [3, true], stdout)
      const edited = await runCli('send', one, '--dest', dest, ...flags, `echo own | tee ${dest}/index >${dest}/old`, ...ssh)
      assert.equal(edited.code, 0, edited.stdout)
      assert.match((await runCli('send', one, '--dest', dest, ...flags, 'true', ...ssh)).stdout, /old-files-stay/)
      if (way === 'relay') assert.deepEqual(readdirSync(hosts.at('web1', '.cache')), [])
    })
})
