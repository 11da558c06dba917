/** The example of a release in docs/reference/behaviour.md on a machine with the deb. Its files and commands are read from that page. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import path from 'node:path'
import type { MemberList } from '#src/agent/api/http/schemas/schemas-gossip.js'
import { putFile } from '../../../tools/packaging/file-tree.ts'
import { until, type Agent, type CliResult } from '../../testing/cluster.ts'
import { askDistantApi } from '../../testing/distant-api.ts'
import type { EmptyDebian } from '../../install/testing/empty-debian.ts'
import { ROOT } from '../../install/testing/versions.ts'

const FLAGS = '--to role=web --dest /srv/app --release --batch 1,10%,100% --max-failed 2 --then restart-app'.split(' ')

export class ReleaseExample {
  readonly #machine: EmptyDebian
  readonly #sender: Agent
  readonly #folder: string

  /** The application is built in `folder`, and sent by `sender`. */
  constructor(machine: EmptyDebian, sender: Agent, folder: string) {
    this.#machine = machine
    this.#sender = sender
    this.#folder = folder
  }

  /** Follows the page up to its next heading: runs each block of shell, and writes each other block to the path in its first line. */
  async follow(heading: string): Promise<void> {
    const page = readFileSync(path.join(ROOT, 'docs/reference/behaviour.md'), 'utf8')
    const section = page.split(/^#{2,} /m).find((text) => text.startsWith(`${heading}\n`))
    assert.ok(section !== undefined, `the page has no section ${heading}`)
    for (const [, language, text = ''] of section.matchAll(/^```(\w+)\n([^]*?)^```$/gm)) {
      const [, file] = /^(?:#|\/\/) (\/\S+)\n/.exec(text) ?? []
      if (language === 'sh') await this.#machine.must(text)
      else await putFile(this.#machine.at(file ?? assert.fail(`this block names no file:\n${text}`)), text)
    }
    await until('the restarted agent is a member', async () => {
      const { members } = await askDistantApi<MemberList>(this.#sender, 'GET', '/v1/members')
      return members.some(({ name, status, tags }) => name === 'm' && status === 'alive' && tags['role'] === 'web')
    })
  }

  /** Releases a web server that answers with its version. It cannot start unless `mode` lets it be executed. */
  async release(version: string, mode: number = 0o755): Promise<CliResult> {
    const app = path.join(this.#folder, version, 'app')
    const server = String.raw`#!/usr/bin/perl
      use IO::Socket::INET;
      my $server = IO::Socket::INET->new(LocalAddr => '127.0.0.1:8080', Listen => 5, ReuseAddr => 1) or die $!;
      while (my $client = $server->accept) {
        while (<$client>) { last if /^\r$/ }
        print $client "HTTP/1.0 200 OK\r\n\r\n${version}";
      }`
    await putFile(path.join(app, 'run'), server, mode)
    return this.#sender.cli('send', `${app}/`, ...FLAGS)
  }

  /** The version that answers. */
  served(): Promise<string> {
    return this.#machine.must('curl -fsS http://127.0.0.1:8080/health')
  }
}
