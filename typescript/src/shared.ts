/**
 * State that all copies of this package in one realm share.
 *
 * A program has several copies if a monorepo installs the package twice, if a bundler or a hot
 * reload evaluates it again, or if both its ES module and its CommonJS build are loaded.
 */

/**
 * Returns the one value of a name, and creates it in the first copy that asks.
 *
 * The copies may be of different releases, so a value whose shape changes needs a new name.
 */
export function shared<T>(name: string, create: () => T): T {
  const key = Symbol.for(`fusee.${name}`);
  if (!Object.hasOwn(globalThis, key)) Object.defineProperty(globalThis, key, { value: create() });
  return Reflect.get(globalThis, key);
}
