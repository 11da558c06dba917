/** The updates of the bench. Each function writes version 1 or 2 to a path, and may use a folder for its work. */
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { makeFile } from '../bed.mjs'

const ROOT = join(import.meta.dirname, '../..')
/** Two commits of this project that differ in 100 lines. */
const COMMITS = ['308cd68a', '38dd63f0']

export const PAIRS = {
  tar: { title: 'a tar, rebuilt with 100 changed lines', make: app('tar --sort=name -cf "$PAIR" .') },
  'tar.gz': { title: 'the same as tar.gz', make: app('tar --sort=name -czf "$PAIR" .') },
  war: { title: 'the same as a war', make: app('python3 -m zipfile -c "$PAIR" ./*') },
  npm: { title: "npm's typescript, 5.8.2 to 5.8.3", make: fromNpm('typescript', ['5.8.2', '5.8.3']) },
  sqlite: { title: 'SQLite, one row in 200 changed', make: database },
  script: { title: "this project's sources as one script, 40 commits on", make: script },
  yq: { title: 'yq, a Go program, 4.52.4 to 4.52.5', make: fromConda('go-yq', 'yq', ['4.52.4', '4.52.5']) },
  rclone: { title: 'rclone, 1.73.1 to 1.73.3', make: fromConda('rclone', 'rclone', ['1.73.1', '1.73.3']) },
  unrelated: { title: 'unrelated random bytes', make: (_version, path) => makeFile(path, 30e6) },
}

function shell(commands, path, work) {
  execFileSync('bash', ['-euc', commands], { cwd: work, env: { ...process.env, PAIR: path, ROOT }, stdio: ['ignore', 'ignore', 'inherit'] })
}

/** The project's files with a library that does not compress. A build gives all its files new times. */
function app(pack) {
  return (version, path, work) => {
    if (version === 1) makeFile(join(work, 'library.jar'), 5e6)
    shell(`git -C "$ROOT" archive ${COMMITS[version - 1]} | tar -x; find . -exec touch -d 2026-01-0${version} {} +; ${pack}`, path, work)
  }
}

function script(version, path, work) {
  shell(`git -C "$ROOT" archive ${['3d4e7337', COMMITS[1]][version - 1]} src | tar -xO > "$PAIR"`, path, work)
}

function fromNpm(name, versions) {
  return (version, path, work) => shell(`mv "$(npm pack -s ${name}@${versions[version - 1]})" "$PAIR"`, path, work)
}

function fromConda(name, program, versions) {
  const install = (version) => `micromamba create -qy --no-deps -p ./${version} -c conda-forge ${name}=${versions[version - 1]}`
  return (version, path, work) => shell(`${install(version)}; cp ${version}/bin/${program} "$PAIR"`, path, work)
}

function database(version, path, work) {
  const rows = 'with recursive c(i) as (select 1 union all select i + 1 from c where i < 400000)'
  const sql = [
    `create table prices (id integer primary key, name text, price integer);
     ${rows} insert into prices select i, hex(randomblob(26)), abs(random()) % 10000 from c`,
    'update prices set price = price + 1 where abs(random()) % 200 = 0',
  ]
  shell(`sqlite3 db '${sql[version - 1]}'; cp db "$PAIR"`, path, work)
}
