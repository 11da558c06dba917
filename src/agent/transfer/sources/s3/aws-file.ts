/** The files `~/.aws/config` and `~/.aws/credentials`: sections with settings, as AWS's command line reads them. */
import { readFile } from 'node:fs/promises'
import { fail } from '../../../../system/errors.ts'
import { errnoOf, explainError } from '../../../../system/errno.ts'
import { textOf } from '../../../../system/files/text-file.ts'

/** Settings by their names in lower case. An indented one below `s3 =` is called `s3.NAME`. */
export type Section = ReadonlyMap<string, string>

/** The sections of a file by their names; none where there is no such file. Errors: aws-settings-unusable. */
export async function readAwsFile(path: string): Promise<ReadonlyMap<string, Section>> {
  try {
    return parseAwsFile(textOf(await readFile(path)))
  } catch (error) {
    if (errnoOf(error) === 'ENOENT' || errnoOf(error) === 'ENOTDIR') return new Map()
    throw fail('aws-settings-unusable', { reason: `${path} cannot be read: ${explainError(error)}` }, error)
  }
}

/** Throws an error that names the line that is not understood, and never its text. */
export function parseAwsFile(text: string): ReadonlyMap<string, Section> {
  const sections = new Map<string, Map<string, string>>()
  let section: Map<string, string> | undefined
  let parent: Line | undefined
  let last: Line | undefined
  for (const [index, whole] of text.split('\n').entries()) {
    const line = whole.replace(/(?:^|\s)[#;].*/s, '').trim()
    if (line === '') continue
    if (line.startsWith('[') && line.endsWith(']')) {
      const name = line.slice(1, -1).replaceAll(/["']/g, '').trim().replaceAll(/\s+/g, ' ')
      section = sections.get(name) ?? new Map()
      sections.set(name, section)
      parent = last = undefined
      continue
    }
    const indent = whole.search(/\S/)
    // A line that is indented further continues a value, as in Python's configparser. A setting that was indented by mistake does not.
    if (last !== undefined && indent > last.indent && !/^[a-z]\w*\s*(?:=|:\s)/i.test(line)) {
      section!.set(last.name, `${section!.get(last.name) ?? ''} ${line}`.trim())
      continue
    }
    const equals = line.search(/[=:]/)
    if (section === undefined || equals < 1) throw new Error(`line ${index + 1} is neither [NAME] nor a NAME = VALUE below one`)
    const name = line.slice(0, equals).trim().toLowerCase()
    const written = line.slice(equals + 1).trim()
    // A command needs its quotes.
    const value = name === 'credential_process' ? written : unquoted(written)
    if (parent !== undefined && indent > parent.indent) last = { name: `${parent.name}.${name}`, indent }
    else {
      last = { name, indent }
      parent = value === '' ? last : undefined
    }
    if (value !== '') section.set(last.name, value)
  }
  return sections
}

/** Sections in the plainest form, which every reader of such files understands. Profiles get their `plainName`. */
export function formatAwsFile(sections: ReadonlyMap<string, Section>): string {
  const lineOf = ([name, value]: readonly [string, string]): string =>
    `${name.replace('.', ' =\n  ')} = ${name === 'source_profile' ? plainName(value) : value}\n`
  const headOf = (name: string): string => `[${/^(?:sso-session|services) /.test(name) ? name : plainName(name)}]\n`
  return [...sections].map(([name, section]) => headOf(name) + [...section].map(lineOf).join('')).join('')
}

/** The name of a profile without spaces, which AWS's package does not take. */
export function plainName(profile: string): string {
  return profile.replaceAll(' ', '%20')
}

/** The line of a setting. */
interface Line {
  readonly name: string
  readonly indent: number
}

function unquoted(value: string): string {
  return /^(?:".*"|'.*')$/s.test(value) ? value.slice(1, -1) : value
}
