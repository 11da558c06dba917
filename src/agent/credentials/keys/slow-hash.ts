import { scrypt } from 'node:crypto'

/** Hashes a text that may hold a password, so that guessing it from the hash is slow. It takes about 50 ms in a thread of the pool. */
export function slowHash(secret: string, salt: string): Promise<string> {
  return new Promise((resolve, reject) => {
    scrypt(secret, salt, 32, { N: 16_384, r: 8, p: 1 }, (error, key) => (error === null ? resolve(key.toString('hex')) : reject(error)))
  })
}
