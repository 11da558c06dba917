/** The commands of the pages on starting, deliveries and releases, on secured clusters. They are read from the pages. */
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { until } from '../testing/cluster.ts'
import { assertShows, blocksOf, SERVICE_LINE, type Block } from '../testing/manual-pages.ts'
import { needs } from '../testing/shell.ts'
import { ManualMachines } from './testing/manual-machines.ts'

/** The steps for blocks that need more than being run on the first machine, by a text that each contains. */
type Steps = Record<string, (block: Block) => unknown>

const NEEDS = needs('jq', 'busybox')
const APP_TAR = 'mkdir -p in; head -c 3000000 /dev/urandom > in/data; tar cf app.tar in'
const WEB = ['web1', 'web2', 'web3']
/** The step for a block that test/install or the tests of ssh run. */
const elsewhere = (): void => undefined

/** Runs each block of a page in turn. A transcript is compared with the output of its command. */
async function follow(t: TestContext, page: string, machines: ManualMachines, steps: Steps): Promise<void> {
  const blocks = blocksOf(page)
  for (const key of Object.keys(steps)) assert.equal(blocks.filter(({ text }) => text.includes(key)).length, 1, `blocks with "${key}"`)
  for (const block of blocks) {
    const [, step] = Object.entries(steps).find(([key]) => block.text.includes(key)) ?? []
    await t.test(block.text.split('\n')[0], async () => void (await (step === undefined ? run(machines, block) : step(block))))
  }
}

async function run(machines: ManualMachines, { language, text }: Block, code: number = 0): Promise<string> {
  if (language === 'sh') return machines.run(text)
  const [command = '', ...lines] = text.split('\n')
  assert.match(command, /^\$ /, 'a block without a command needs a step')
  const output = await machines.run(command.slice(2), 's1', code)
  assertShows(
    output,
    lines.filter((line) => !SERVICE_LINE.test(line)),
  )
  return output
}

/** Puts the join line that `up` has printed in place of the page's. */
function withJoin(text: string, printed: string): string {
  return text.replace(/echo pc1\.… .* --token -/, /echo pc1\.\S+ .* --token -/.exec(printed)![0])
}

/** Has each line run on the machine that its comment names. */
function byComments(text: string, [first, ...others]: readonly string[]): string {
  const placed = (line: string): string => `for ON in ${line.includes('# on each other') ? others.join(' ') : first}; do\n${line}\ndone`
  return text.trim().split('\n').map(placed).join('\n')
}

/** A cluster of s1 and three web servers, each with the configuration of the page on releases. */
async function webCluster(t: TestContext, prefix: string, ...more: string[]): Promise<ManualMachines> {
  const machines = await ManualMachines.up(t, prefix, ['s1', ...WEB, ...more])
  const { text } = blocksOf('docs/operating/releases.md').find(({ language }) => language === 'yaml')!
  machines.variables['CONFIG'] =
    `${text.replace('[/srv]', '[/srv, /etc/nginx]')}  - test-nginx=true\n  - reload-nginx=true\n  - restart=until test -e /srv/go; do sleep 1; done\nevent-handlers: ['user:restart=true']\n`
  // The application is healthy, except on a machine that its release names.
  await machines.run(`echo '#!/bin/sh' | tee bin/systemctl > bin/curl; chmod +x bin/*
    echo '! test -e "bad-on-$(hostname)" || { echo port 8080 is taken; exit 1; }' >> bin/curl
    on s1 sh -c 'echo "http-bind: 0.0.0.0" > /etc/polycast/agent.yaml'
    polycast up --new
    token=$(polycast token create --json | jq -r .token)
    for ON in ${WEB.join(' ')}; do
      on $ON sh -c 'echo "$CONFIG" > /etc/polycast/agent.yaml'
      polycast up --join 10.77.0.1 --token "$token" --tag role=web --tag canary=$([ $ON = web1 ] && echo yes || echo no)
    done
    mkdir -p app/js; for i in $(seq 212); do echo $i > app/page-$i.html; done; echo old | tee app/index.html > app/js/app-03fa.js
    for copy in release build site; do cp -r app $copy; done`)
  await untilTagged(machines, WEB.length)
  return machines
}

function untilTagged(machines: ManualMachines, count: number): Promise<void> {
  return until('s1 knows the tags', async () => (await machines.run('polycast members')).match(/role=web/g)?.length === count)
}

test('getting started', NEEDS, async (t) => {
  const machines = await ManualMachines.up(t, 'start', ['s1', 'web1', 'web2'])
  let [created, sent] = ['', '']
  await follow(t, 'docs/operating/start.md', machines, {
    'npm run package': elsewhere,
    'sudo install': elsewhere,
    'up --ssh': elsewhere,
    '$ sudo polycast up': async (block) => (created = await run(machines, block)),
    '--tag role=web': async ({ text }) => {
      for (const name of ['web1', 'web2']) await machines.run(withJoin(text, created), name)
      await untilTagged(machines, 2)
    },
    'polycast-hello': ({ text }) =>
      machines.run(`${text}for m in s1 web1 web2; do on $m cmp /etc/hosts /var/lib/polycast/files/polycast-hello; done`),
    'send /tmp/app.tar': async ({ text }) => (sent = await machines.run(`${APP_TAR}\n${text.replace('/tmp/', '')}`)),
    'web1: done': ({ text }) => assertShows(sent, text.split('\n')),
    '--new': async ({ text }) => {
      const fresh = await ManualMachines.up(t, 'script', ['s1', 'web1'])
      await fresh.run(`on web1 sh -c 'echo 10.77.0.1 s1 >> /etc/hosts'\n${byComments(text.replaceAll(' --service', ''), fresh.names)}`)
    },
  })
})

test('deliveries', NEEDS, async (t) => {
  const machines = await webCluster(t, 'deliveries', 'ci')
  await machines.run(`${APP_TAR}; echo '#!/bin/sh' > check.sh; chmod +x check.sh`)
  await follow(t, 'docs/operating/deliveries.md', machines, {
    '--dry-run': async (block) => {
      await machines.run(`echo new | tee app/index.html > app/js/app-7c1e.js; rm app/js/app-03fa.js
        polycast send app --to name=web3 --dest /srv/app --delete`)
      await run(machines, block)
    },
    'No progress': async ({ text }) => {
      const sending = machines.start('polycast send app.tar --to name=web1,name=web2 --then restart')
      await until('it names the hook', () => sending.printed().includes(text))
      await machines.run('on web1 touch /srv/go; on web2 touch /srv/go')
      assert.equal((await sending.result).code, 0)
    },
    'token create': async ({ text }) => (machines.variables['CI_TOKEN'] = /pc\w+\.\S+/.exec(await machines.run(text))![0]),
    POLYCAST_API: ({ text }) => machines.run(`export POLYCAST_TOKEN=$CI_TOKEN\n${text}on web3 diff -r build /srv/app/current`, 'ci'),
    '--watch': async ({ text }) => {
      const watching = machines.start(text)
      await until('the first version is delivered', () => watching.printed().includes('3 of 3'))
      await machines.run('echo again > site/index.html')
      await until('the second one is', () => watching.printed().split('3 of 3').length > 2)
    },
    '--priority low': ({ text }) => machines.run(`cat app.tar check.sh > dataset.tar; cat check.sh app.tar > fix.tar\n${text}`),
    'upload-rate:': ({ text }) => machines.run(`polycast rate --upload ${/".*"/.exec(text)![0]}; polycast rate --upload 0 --offsite 0`),
    'polycast get': ({ text }) =>
      machines.run(`on web1 busybox httpd -p 8000; polycast send app.tar --to name=web1; polycast name set app:latest app.tar; mkdir got; cd got
        ${text.replace('https://example.com', 'http://10.77.1.1:8000')}cmp app.tar ../app.tar; cmp in/data ../in/data`),
  })
})

test('releases', NEEDS, async (t) => {
  const machines = await webCluster(t, 'releases')
  machines.variables['BUILD'] = '7'
  const release = (id: string, ...flags: string[]): string =>
    `echo ${id} > app/version; polycast send app --to role=web --dest /srv/app --release --then restart-app --id ${id} ${flags.join(' ')}`
  /** A release that fails on web2, and pauses. */
  const pause = async (id: string): Promise<string> => {
    const output = await machines.run(`touch app/bad-on-web2; ${release(id, '--batch 1')}`, 's1', 3)
    await machines.run('rm app/bad-on-web2')
    return output
  }
  const assertRuns = (id: string): Promise<string> =>
    machines.run(`for m in ${WEB.join(' ')}; do on $m grep -x ${id} /srv/app/current/version; done`)
  await machines.run(`echo 'events {}' > nginx.conf; ${release('v0')}`)
  await follow(t, 'docs/operating/releases.md', machines, {
    './build': async (block) => {
      await run(machines, block)
      await assertRuns('v0')
    },
    // This block is the configuration, which `webCluster` has already written.
    'dest-roots': ({ text }) => machines.run(`on web1 grep -F '${text.trim().split('\n').at(-1)}' /etc/polycast/agent.yaml`),
    'hook-failed': async ({ text }) => assertShows(await pause('p0'), text.split('\n')),
    // These lines are alternatives. `show` and `resume` exit as the delivery does, which has failed on one member.
    'deliveries resume': async ({ text }) => {
      for (const [index, line] of text.trim().split('\n').entries()) {
        await machines.run(release(`good${index}`))
        await pause(`p${index + 1}`)
        await machines.run(line, 's1', / (show|resume) /.test(line) ? 3 : 0)
      }
    },
    '--to-release': async (block) => {
      await machines.run(['v1', 'v2', 'v3', 'v4'].map((id) => release(id)).join('\n'))
      await run(machines, block)
      await assertRuns('v1')
    },
    '$ polycast releases': async (block) => {
      await machines.run(release('v5'))
      await pause('v6')
      await machines.run('polycast deliveries cancel v6')
      await run(machines, block, 3)
    },
    '--shared': async (block) => {
      await machines.run('mkdir app/storage; echo KEY=1 > env; polycast send env --to role=web --dest /srv/app/shared/.env --mkdir')
      await run(machines, block)
      await machines.run('on web1 test -L /srv/app/current/.env -a -d /srv/app/shared/storage')
    },
  })
})
