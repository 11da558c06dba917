/** Values by name that survive the agent. */
import { DurableTable } from '../../../system/files/durable-table.ts'

export class KeptTable<Value> extends DurableTable<{ readonly name: string; readonly value?: Value }> {
  readonly values: Map<string, Value>

  private constructor(path: string, values: Map<string, Value>, minLongBytes: number | undefined) {
    super(
      path,
      {
        apply: ({ name, value }) => void (value === undefined ? values.delete(name) : values.set(name, value)),
        records: () => [...values].map(([name, value]) => ({ name, value })),
      },
      minLongBytes,
    )
    this.values = values
  }

  /** Errors: data-dir-unusable. */
  static async open<Value>(path: string, minLongBytes?: number): Promise<KeptTable<Value>> {
    const table = new KeptTable<Value>(path, new Map(), minLongBytes)
    await table.load()
    return table
  }

  /** Sets or removes a value, as `change` does. */
  set(name: string, value: Value | undefined, isDurable?: boolean): Promise<void> {
    return this.change({ name, value }, isDurable)
  }
}
