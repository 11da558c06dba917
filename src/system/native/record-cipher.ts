/**
 * Encrypts the records of a connection that has left TLS with AES-128-GCM (docs/specs/25-links.md §2). The key comes from the connection's
 * handshake and serves one direction. The nonce is the record's number, so no record can be dropped, repeated or moved.
 *
 * It calls the OpenSSL inside Node directly (EVP_EncryptInit(3)). `node:crypto` returns a new buffer for every piece, which doubles the
 * CPU per byte and leaves tens of megabytes to the garbage collector.
 */
import { assert } from '../../core/lib/assert.ts'
import { fromCLibrary } from './c-library.ts'

export const KEY_BYTES = 16
export const TAG_BYTES = 16
const NONCE_BYTES = 12
/** EVP_CTRL_AEAD_GET_TAG and EVP_CTRL_AEAD_SET_TAG. */
const GET_TAG = 0x10
const SET_TAG = 0x11

type Call = (...args: unknown[]) => unknown
type OpenSsl = Record<'create' | 'free' | 'algorithm' | 'init' | 'update' | 'final' | 'control', Call>

const openSsl: () => OpenSsl | undefined = fromCLibrary((program) => {
  const pointer = 'void *'
  return {
    create: program.func('EVP_CIPHER_CTX_new', pointer, []),
    free: program.func('EVP_CIPHER_CTX_free', 'void', [pointer]),
    algorithm: program.func('EVP_aes_128_gcm', pointer, []),
    init: program.func('EVP_CipherInit_ex', 'int', [pointer, pointer, pointer, pointer, pointer, 'int']),
    update: program.func('EVP_CipherUpdate', 'int', [pointer, pointer, pointer, pointer, 'int']),
    final: program.func('EVP_CipherFinal_ex', 'int', [pointer, pointer, pointer]),
    control: program.func('EVP_CIPHER_CTX_ctrl', 'int', [pointer, 'int', 'int', pointer]),
  }
})

/** Whether this Node lets its OpenSSL be called. If not, a secured node's links stay in TLS, and have no lanes. */
export function canEncryptRecords(): boolean {
  return openSsl() !== undefined
}

/** One end of a connection. It must be freed. */
export class RecordCipher {
  readonly #ssl: OpenSsl = openSsl()!
  readonly #nonce: Buffer = Buffer.alloc(NONCE_BYTES)
  /** OpenSSL reports lengths here. In this mode they equal those of the input. */
  readonly #length: Buffer = Buffer.alloc(4)
  #context: unknown = this.#ssl.create()
  #records = 0

  constructor(key: Uint8Array, role: 'sender' | 'receiver') {
    assert(key.length === KEY_BYTES, 'a whole key')
    this.#require(this.#ssl.init(this.#context, this.#ssl.algorithm(), null, key, null, role === 'sender' ? 1 : 0))
  }

  /** Writes the next record into `record`, which is `TAG_BYTES` longer than `plain` and `rest` together. */
  seal(plain: Uint8Array, record: Uint8Array, rest?: Uint8Array): void {
    const plainBytes = plain.length + (rest?.length ?? 0)
    assert(record.length === plainBytes + TAG_BYTES, 'room for the tag')
    this.#transform(plain, record)
    if (rest !== undefined) this.#require(this.#ssl.update(this.#context, record.subarray(plain.length), this.#length, rest, rest.length))
    this.#require(this.#ssl.final(this.#context, record, this.#length))
    this.#require(this.#ssl.control(this.#context, GET_TAG, TAG_BYTES, record.subarray(plainBytes)))
  }

  /** Decrypts the next record into `plain`, or in place. Returns false if it fails authentication, and the bytes must then not be used. */
  open(record: Uint8Array, plain: Uint8Array = record): boolean {
    const plainBytes = record.length - TAG_BYTES
    assert(plainBytes >= 0 && plainBytes <= plain.length, 'a record with its tag, and room for it')
    this.#transform(record.subarray(0, plainBytes), plain)
    this.#require(this.#ssl.control(this.#context, SET_TAG, TAG_BYTES, record.subarray(plainBytes)))
    return this.#ssl.final(this.#context, record, this.#length) === 1
  }

  free(): void {
    this.#ssl.free(this.#context)
    this.#context = null
  }

  #transform(from: Uint8Array, to: Uint8Array): void {
    assert(this.#context !== null, 'a cipher that is in use')
    this.#nonce.writeUIntBE(this.#records++, NONCE_BYTES - 6, 6)
    this.#require(this.#ssl.init(this.#context, null, null, null, this.#nonce, -1))
    this.#require(this.#ssl.update(this.#context, to, this.#length, from, from.length))
  }

  #require(result: unknown): void {
    assert(result === 1, 'a call that OpenSSL accepts')
  }
}
