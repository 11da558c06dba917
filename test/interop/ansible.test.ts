/**
 * Gives the same inventories to Ansible and to `send --ssh`, and compares their logins. A stand-in for ssh has the real one evaluate its
 * arguments with `-G`, and connects to nothing.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import path from 'node:path'
import { test, type TestContext } from 'node:test'
import { variation, variationIf } from '#src/core/lib/testing/sampling.js'
import { putFile } from '../../tools/packaging/file-tree.ts'
import { MAIN, watchCli } from '../testing/cluster.ts'
import { needs, pathOf } from '../testing/shell.ts'

type Files = Readonly<Record<string, string>>

interface Sample {
  readonly files: Files
  /** Shell code that runs first. */
  readonly before?: string
  /** The inventory for Ansible, by default `hosts`, and the other ways to give it to Polycast, as shell words. */
  readonly inventory?: string
  readonly forms?: readonly string[]
  readonly patterns?: readonly string[]
}

const WITH_ANSIBLE = needs('ansible', 'ssh')
const STAND_IN = `#!/bin/sh
echo $(${pathOf('ssh')} -G -F /dev/null "$@" | grep -E '^(hostname|user|port|proxyjump|proxycommand) ') >> "$HOME/logins"
exit 255
`
const LISTING = {
  all: { vars: { ansible_user: 'everyone', ansible_port: 2000 } },
  plain: ['a'],
  zone: { children: ['rack'], vars: { ansible_user: 'zone' } },
  rack: { hosts: ['b', 'c'], vars: { ansible_user: 'rack' } },
  early: { hosts: ['d'], vars: { ansible_user: 'early', ansible_group_priority: 5 } },
  late: { hosts: ['d', 'e'], vars: { ansible_user: 'late' } },
  later: { hosts: ['e'], vars: { ansible_user: 'later' } },
  _meta: { hostvars: { c: { ansible_user: 'own', ansible_host: 'fd00::3' } } },
}

const SAMPLES: Readonly<Record<string, Sample>> = {
  'an INI file without groups, also through a pipe and as Windows saves it': {
    files: { hosts: 'a:2201 http_port=80\nb ansible_host=new ansible_ssh_host=old ansible_user=ann\nc[1:5:4]\n' },
    before: String.raw`{ printf '\357\273\277'; sed 's/$/\r/' hosts; } > windows`,
    forms: ['hosts', '<(cat hosts)', '- < hosts', 'windows'],
  },
  'templates and encrypted values': {
    files: {
      hosts: '[3tier]\na ansible_user="{{ login }}"\nb\ngate ansible_host=10.0.0.1\n[3tier:vars]\nlogin=ann\n',
      'host_vars/a.yml': 'ansible_ssh_common_args: -J {{ hostvars.gate.ansible_host }}\nansible_port: "{{ 2200 + 1 }}"\n',
      'ansible.cfg': '[defaults]\nvault_password_file = vault\n',
      vault: 'secret\n',
    },
    before: 'ansible-vault encrypt_string hidden --name ansible_host > host_vars/b.yml',
  },
  'ansible.cfg and arguments of ssh': {
    files: {
      hosts: String.raw`a
b ansible_user=bob ansible_port=2202 ansible_ssh_common_args='-o ProxyCommand="ssh -W %h:%p \"the gate\"" -l late'
c ansible_user=bob ansible_ssh_args='-o User=early -p2203' ansible_ssh_extra_args='-F own.cfg'
`,
      'ansible.cfg': '[defaults]\nremote_user = ann\nremote_port = 2200\n[ssh_connection]\nssh_args = -C\n  -o ProxyJump=gate\n',
      'own.cfg': 'HostName elsewhere\n',
    },
  },
  'a script, and the JSON that it prints': {
    files: { hosts: `#!/bin/sh\necho '${JSON.stringify(LISTING)}'\n` },
    before: 'chmod +x hosts',
    forms: ['./hosts', '<(./hosts)', '<(ansible-inventory -i hosts --list --export 2>/dev/null)'],
  },
  'a directory with YAML on one line and static JSON': {
    files: {
      'prod/one.yml': 'web: {hosts: {a: null}}\n',
      'prod/two.json': '{"db": {"hosts": {"b": {"ansible_port": 2202}}}}',
      'prod/group_vars/all.yml': 'ansible_user: ann\n',
    },
    inventory: 'prod',
    forms: ['prod/', 'prod --ssh-group all', 'prod/one.yml --ssh prod/two.json'],
  },
  patterns: {
    files: { hosts: '[web]\nweb[1:3]\n[db]\ndb1\ndb2\n[canary]\nweb3\ndb2\n' },
    patterns: ['!canary:web*:db1', '~(web|db)[23],&canary', '[!w]?1:web2'],
  },
}

for (const [title, sample] of Object.entries(SAMPLES))
  test(variationIf(!title.startsWith('ansible.cfg'), `the logins are those of Ansible: ${title}`), WITH_ANSIBLE, async (t) => {
    const { files, before = ':', inventory = 'hosts', forms = [inventory], patterns } = sample
    const run = await shellIn(t, files)
    await run(before)
    for (const pattern of patterns ?? ['all']) {
      const expected = await run(`ansible '${pattern}' -i ${inventory} -m raw -a true`)
      assert.notDeepEqual(expected.logins, [], expected.output)
      for (const form of forms) {
        const { logins, output } = await run(`send --ssh ${form} ${patterns ? `--ssh-group '${pattern}'` : ''}`)
        assert.deepEqual(logins, expected.logins, `${form} ${pattern}: ${output}`)
      }
    }
  })

test(variation('--ssh-command wins over ansible.cfg and over a jump host, also in the locale C'), WITH_ANSIBLE, async (t) => {
  const run = await shellIn(t, { hosts: "a ansible_ssh_common_args='-J gate'\n", 'ansible.cfg': '[defaults]\nremote_user = ann\n' })
  const { logins, output } = await run("LC_ALL=C send --ssh hosts --ssh-command 'ssh -l bob -J other'")
  assert.deepEqual(logins, ['user bob hostname a port 22 proxyjump other'], output)
})

test('when Ansible cannot read an inventory, the error has its reason and no password, and no host is dialled', WITH_ANSIBLE, async (t) => {
  const run = await shellIn(t, {
    'locked/hosts': '[web]\na\n',
    'locked/group_vars/web.yml': '$ANSIBLE_VAULT;1.1;AES256\n3132\n',
    'quote.ini': '[web]\na ansible_password="secret\n',
    'word.ini': '[web]\na ansible_password= secret\n',
    'broken.yml': 'all:\n  vars:\n    ansible_password: secret: x\n',
    'undefined.ini': '[web]\na ansible_user="{{ nobody }}"\n',
  })
  const reasons = {
    'locked/hosts': /no vault secrets/,
    'quote.ini': /Error parsing host definition|No closing quotation/,
    'word.ini': /Expected key=value/,
    'broken.yml': /YAML.* line 3/,
    'undefined.ini': /'nobody' is undefined/,
  }
  for (const [file, reason] of Object.entries(reasons)) {
    const { logins, output } = await run(`send --ssh ${file}`)
    assert.match(output, reason)
    assert.doesNotMatch(output, /secret\b/)
    assert.deepEqual(logins, [])
  }
})

/** Returns a function that runs shell code in a folder with these files, and gives its output and its distinct logins. */
async function shellIn(t: TestContext, files: Files): Promise<(script: string) => Promise<{ logins: string[]; output: string }>> {
  const cwd = mkdtempSync(path.join(tmpdir(), 'polycast-ansible-'))
  t.after(() => rmSync(cwd, { recursive: true }))
  for (const [name, text] of Object.entries({ ...files, file: 'text' })) await putFile(path.join(cwd, name), text)
  await putFile(path.join(cwd, 'bin/ssh'), STAND_IN, 0o755)
  const env = { PATH: `${cwd}/bin:${process.env['PATH']}`, HOME: cwd, LC_ALL: 'C.UTF-8', NODE: process.execPath, MAIN }
  return async (script) => {
    writeFileSync(path.join(cwd, 'logins'), '')
    const code = `send() { "$NODE" "$MAIN" send file --dest /srv/ "$@"; }; ${script}`
    const { stdout, stderr } = await watchCli(spawn('bash', ['-c', code], { cwd, env, stdio: ['ignore', 'pipe', 'pipe'] })).result
    const logins = new Set(readFileSync(path.join(cwd, 'logins'), 'utf8').match(/.+/g))
    return { logins: [...logins].toSorted(), output: stdout + stderr }
  }
}
