/** Addresses of a machine, for the tests that choose among them. */
import type { InterfaceAddress } from '../interfaces.ts'

/** An address on an interface. */
export function on(name: string, address: string, prefixBits: number = 24): InterfaceAddress {
  const family = address.includes(':') ? 6 : 4
  const isLinkLocal = /^(fe80:|169\.254\.|10\.0\.2\.15$)/.test(address)
  const isLoopback = name === 'lo'
  return { name, family, address, netmask: '', prefixBits, broadcast: undefined, isLoopback, isLinkLocal, scopeId: 0 }
}

/** The loopback addresses, which every machine has. */
export const LO: InterfaceAddress[] = [on('lo', '127.0.0.1', 8), on('lo', '::1', 128)]
/** The address of Docker's bridge. */
export const DOCKER: InterfaceAddress = on('docker0', '172.17.0.1', 16)
