/** Finds the route of a request, and the values of each `{name}` in its path. */
import { fail } from '../../../system/errors.ts'
import type { Route } from './route.ts'

/** A route, and the values of its path parameters. */
export interface Found {
  readonly route: Route
  readonly path: Record<string, string>
}

/** The routes, as lists of the parts of their paths. */
export class Router {
  readonly #routes: readonly { readonly route: Route; readonly parts: readonly string[] }[]

  constructor(routes: readonly Route[]) {
    this.#routes = routes.map((route) => ({ route, parts: route.path.split('/') }))
  }

  /** Finds a route, or returns undefined. HEAD uses the route of GET. Errors: bad-request (a part of the path is not UTF-8). */
  find(method: string, pathname: string): Found | undefined {
    return this.#at(pathname).find(({ route }) => route.method === (method === 'HEAD' ? 'GET' : method))
  }

  /** The methods that a path takes: none where there is no such path. */
  methods(pathname: string): string[] {
    return this.#at(pathname).flatMap(({ route }) => (route.method === 'GET' ? ['GET', 'HEAD'] : [route.method]))
  }

  #at(pathname: string): Found[] {
    const given = pathname.split('/')
    return this.#routes.flatMap(({ route, parts }) => {
      const last = parts.length - 1
      const taken = route.hasSlashes === true ? [...given.slice(0, last), given.slice(last).join('/')] : given
      const path = parts.length === taken.length ? match(parts, taken) : undefined
      return path === undefined ? [] : [{ route, path }]
    })
  }
}

function match(parts: readonly string[], given: readonly string[]): Record<string, string> | undefined {
  const path: Record<string, string> = {}
  for (const [index, part] of parts.entries()) {
    const text = given[index] ?? ''
    if (!part.startsWith('{')) {
      if (part !== text) return undefined
      continue
    }
    if (text === '') return undefined
    try {
      path[part.slice(1, -1)] = decodeURIComponent(text)
    } catch (error) {
      throw fail('bad-request', { reason: 'its path is not percent-encoded UTF-8' }, error)
    }
  }
  return path
}
