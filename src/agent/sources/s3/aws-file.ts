/** The files `~/.aws/config` and `~/.aws/credentials`: sections with settings, as AWS's command line reads them. */
import { readFile } from 'node:fs/promises'
import { fail } from '../../base/errors.ts'
import { errnoOf, explainError } from '../../base/errno.ts'
import { textOf } from '../../base/text-file.ts'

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
  let parent: { readonly name: string; readonly indent: number } | undefined
  for (const [index, whole] of text.split('\n').entries()) {
    const line = whole.replace(/(?:^|\s)[#;].*/s, '').trim()
    if (line === '') continue
    if (line.startsWith('[') && line.endsWith(']')) {
      const name = line.slice(1, -1).replaceAll(/["']/g, '').trim().replaceAll(/\s+/g, ' ')
      section = sections.get(name) ?? new Map()
      sections.set(name, section)
      parent = undefined
      continue
    }
    const equals = line.search(/[=:]/)
    if (section === undefined || equals < 1) throw new Error(`line ${index + 1} is neither [NAME] nor a NAME = VALUE below one`)
    const name = line.slice(0, equals).trim().toLowerCase()
    const value = unquoted(line.slice(equals + 1).trim())
    const indent = whole.search(/\S/)
    if (parent !== undefined && indent > parent.indent) section.set(`${parent.name}.${name}`, value)
    else {
      parent = value === '' ? { name, indent } : undefined
      if (value !== '') section.set(name, value)
    }
  }
  return sections
}

function unquoted(value: string): string {
  return /^(?:".*"|'.*')$/s.test(value) ? value.slice(1, -1) : value
}
