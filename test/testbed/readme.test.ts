/** The commands of the README, on hosts with real sshds. test/install covers the installation, and test/features the demo. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { assertShows, blocksOf } from '../testing/manual-pages.ts'
import { NEEDS_SSHD, SshHosts } from './testing/ssh-hosts.ts'

test('with only the README, an operator delivers a file over ssh, makes a cluster, and delivers to it', NEEDS_SSHD, async (t) => {
  const user = 'deploy'
  const hosts = await SshHosts.up(t, {
    prefix: 'readme',
    hosts: [
      { user, installed: 'polycast' },
      { user, installed: 'node' },
    ],
  })
  const blocks = blocksOf('README.md').filter(({ text }) => !text.startsWith('npm '))
  assert.equal(blocks.length, 2, 'each block needs a step here')
  await hosts.must(0, 'head -c 3000000 /dev/urandom >app.tar')

  // The transcript has more hosts than this test, so their names and their number are not compared.
  const [command = '', ...lines] = blocks[0]!.text
    .replaceAll(/^web\d+/gm, 'web1')
    .replace(/^(\d+) of \1 /m, '2 of 2 ')
    .split('\n')
  assertShows(
    await hosts.must(0, command.slice('$ '.length)),
    lines.filter((line) => line !== '…'),
  )
  for (const host of [1, 2]) await hosts.must(host, 'cmp /run/shared/app.tar /home/deploy/app.tar')

  assert.match(await hosts.must(0, blocks[1]!.text), /^2 of 2 members have app\.tar/m)
  for (const host of [1, 2]) await hosts.must(host, 'cmp /run/shared/app.tar /home/deploy/.local/state/polycast/files/app.tar')
})
