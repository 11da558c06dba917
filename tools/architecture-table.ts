/**
 * Writes the table of rooms into ARCHITECTURE.md, from tools/checks/room-table.ts. With `--check` it only tells if the table is stale (exit
 * 1).
 */
import { readFile, writeFile } from 'node:fs/promises'
import path from 'node:path'
import { AGENT_GROUND, ROOMS } from './checks/room-table.ts'
import type { Room } from './checks/room-table.ts'

const FILE = path.resolve(import.meta.dirname, '../../ARCHITECTURE.md')
const HEAD = '| room | what lives there | may import |\n| --- | --- | --- |\n'

function rowOf({ folder, about, mayImport, mayImportTypesOf = [] }: Room): string {
  const named = folder.startsWith('src/agent') ? mayImport.filter((other) => !AGENT_GROUND.includes(other)) : mayImport
  const names = named.map((other) => (other === folder ? 'all rooms of the agent' : path.basename(other)))
  const types = mayImportTypesOf.map((other) => `types of ${path.basename(other)}`)
  return `| \`${folder}\` | ${about} | ${[...names, ...types].join(', ') || '–'} |\n`
}

async function main(isCheck: boolean): Promise<number> {
  const found = await readFile(FILE, 'utf8')
  const start = found.indexOf(HEAD)
  if (start < 0) throw new Error(`ARCHITECTURE.md has no table that begins with:\n${HEAD}`)
  const wanted = found.slice(0, start) + HEAD + ROOMS.map(rowOf).join('') + found.slice(found.indexOf('\n\n', start) + 1)
  if (wanted === found) return 0
  if (!isCheck) await writeFile(FILE, wanted)
  process.stdout.write(`ARCHITECTURE.md: ${isCheck ? 'its table is not up to date, run `npm run docs`' : 'written'}\n`)
  return isCheck ? 1 : 0
}

process.exitCode = await main(process.argv.includes('--check'))
