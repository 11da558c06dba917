/**
 * Loads the table of routes in stages, because the schemas of all routes take some megabytes. Most agents are asked only for their health,
 * their metrics and their members.
 */
import type { Route } from '../route.ts'
import { Router } from '../router.ts'

/** No path of one stage matches a route that only a later stage has. The last stage is the whole table. */
export const ROUTE_STAGES: readonly (() => Promise<readonly Route[]>)[] = [
  async () => (await import('./routes-node.ts')).NODE_ROUTES,
  async () => (await import('./routes-gossip.ts')).GOSSIP_ROUTES,
  async () => (await import('./routes.ts')).ROUTES,
]

/** The stages of an agent that lives for one command, which asks it for little more than an order. */
export const TEMPORARY_STAGES: typeof ROUTE_STAGES = [async () => (await import('./routes-orders.ts')).ORDER_ROUTES, ...ROUTE_STAGES]

/** Makes a function that gives the router for a path: of the first stage that has the path, or else of the last one. */
export function stagedRouters(stages: typeof ROUTE_STAGES, isServed: (route: Route) => boolean): (pathname: string) => Promise<Router> {
  const routers: Router[] = []
  return async (pathname) => {
    for (const [index, load] of stages.entries()) {
      routers[index] ??= new Router((await load()).filter(isServed))
      if (routers[index].methods(pathname).length > 0) return routers[index]
    }
    return routers.at(-1)!
  }
}
