/**
 * Writes the tables of folders and rooms into src/README.md, from tools/checks/room-table.ts. With `--check` it only tells if they are
 * stale (exit 1).
 */
import { readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { AGENT_GROUND, ORDER_EXCEPTIONS, ROOMS, WINGS } from './checks/room-table.ts'
import type { Room } from './checks/room-table.ts'

const FILE = path.resolve(import.meta.dirname, '../../src/README.md')
const WINGS_HEAD = '| folder | subject |\n| --- | --- |\n'
const EXCEPTIONS_HEAD = '| room | imports | why |\n| --- | --- | --- |\n'
const ROOMS_HEAD = '| room | what lives there | may import |\n| --- | --- | --- |\n'

function rowOf({ folder, about, mayImport, mayImportTypesOf = [] }: Room): string {
  const named = folder.startsWith('src/agent') ? mayImport.filter((other) => !AGENT_GROUND.includes(other)) : mayImport
  const names = named.map((other) => (other === folder ? 'all rooms of the agent' : path.basename(other)))
  const types = mayImportTypesOf.map((other) => `types of ${path.basename(other)}`)
  return `| \`${folder}\` | ${about} | ${[...names, ...types].join(', ') || '–'} |\n`
}

function withTable(text: string, head: string, rows: readonly string[]): string {
  const start = text.indexOf(head)
  if (start < 0) throw new Error(`src/README.md has no table that begins with:\n${head}`)
  return text.slice(0, start) + head + rows.join('') + text.slice(text.indexOf('\n\n', start) + 1)
}

async function main(isCheck: boolean): Promise<number> {
  const found = await readFile(FILE, 'utf8')
  const wings = Object.entries(WINGS).map(([name, { about }]) => `| \`src/agent/${name}\` | ${about} |\n`)
  const exceptions = ORDER_EXCEPTIONS.map(({ from, to, reason }) => `| \`${from}\` | \`${to}\` | ${reason} |\n`)
  const wanted = withTable(withTable(withTable(found, WINGS_HEAD, wings), EXCEPTIONS_HEAD, exceptions), ROOMS_HEAD, ROOMS.map(rowOf))
  if (wanted === found) return 0
  if (!isCheck) await writeFile(FILE, wanted)
  process.stdout.write(`src/README.md: ${isCheck ? 'its table is not up to date, run `npm run docs`' : 'written'}\n`)
  return isCheck ? 1 : 0
}

process.exitCode = await main(process.argv.includes('--check'))
