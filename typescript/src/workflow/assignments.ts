/**
 * Finds a closure step that assigns to a variable which its workflow reads afterwards. A replay
 * skips the step, so the workflow then reads another value.
 *
 * JavaScript cannot watch a variable, so this module reads the workflow's source, once, when it is
 * defined. It knows tokens and brackets but no grammar, and reports nothing where it is in doubt.
 */

interface Token {
  /** For a pair of brackets, the opening one. */
  text: string;
  /** What the brackets enclose. */
  inner: Token[];
  parent?: Token;
  previous?: Token | undefined;
  next?: Token;
}

const BLANK = /\s+|\/\/.*|\/\*[\s\S]*?\*\//y;
const PLAIN =
  /"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[\p{ID_Continue}$#]+|\.{3}|=>|\+\+|--|[-+*/%&|?<>!=^]{0,2}=|./suy;
const PATTERN = /\/(?:\\.|\[(?:\\.|[^\]\\\n])*\]|[^/\\[\n])+\//y;
const TEMPLATE = /[`}](?:\\.|[^\\])*?(?:`|\$\{)/sy;
const BEFORE_PATTERN = /^(?:|return|=>|[,;:?!&|]|.*=)$/;
const CLOSERS: Record<string, string> = { ")": "(", "]": "[", "}": "{" };

function is(token: Token | undefined, texts: string): boolean {
  return token !== undefined && texts.split(" ").includes(token.text);
}

/** Returns the tokens of a function, or none if its brackets do not match. */
function tokensOf(source: string): Token[] {
  const root: Token = { text: "", inner: [] };
  let [parent, offset] = [root, 0];
  const take = (pattern: RegExp) => {
    pattern.lastIndex = offset;
    const text = pattern.exec(source)?.[0] ?? "";
    offset += text.length;
    return text;
  };
  const add = (text: string) => {
    const token: Token = { text, inner: [], parent, previous: parent.inner.at(-1) };
    if (token.previous) token.previous.next = token;
    parent.inner.push(token);
    if (is(token, "( [ { ${")) parent = token;
  };
  while (offset < source.length) {
    if (take(BLANK)) continue;
    const first = source.charAt(offset);
    if (first === "`" || (first === "}" && is(parent, "${"))) {
      if (first === "}") parent = parent.parent ?? root;
      const text = take(TEMPLATE);
      if (!text) return [];
      add(text.endsWith("`") ? "`" : "${");
    } else if (CLOSERS[first]) {
      if (CLOSERS[take(PLAIN)] !== parent.text) return [];
      parent = parent.parent ?? root;
    } else {
      const mayBePattern = BEFORE_PATTERN.test(parent.inner.at(-1)?.text ?? "");
      add((mayBePattern && take(PATTERN)) || take(PLAIN));
    }
  }
  return parent === root ? root.inner : [];
}

function flat(tokens: Token[]): Token[] {
  return tokens.flatMap((token) => [token, ...flat(token.inner)]);
}

function isWithin(token: Token | undefined, outer: Token | undefined): boolean {
  return token !== undefined && (token === outer || isWithin(token.parent, outer));
}

/** Returns the tokens of the closure, if these brackets are those of `ctx.step(name, closure)`. */
function closureIn(call: Token, ctx: string): Token[] {
  const dot = call.previous?.previous;
  if (!(is(call, "(") && is(call.previous, "step") && is(dot?.previous, ctx))) return [];
  const [from, to] = call.inner.flatMap((token, index) => (is(token, ",") ? [index] : []));
  const closure = from === undefined ? [] : call.inner.slice(from + 1, to);
  return closure.slice(0, 3).some((token) => is(token, "=> function")) ? flat(closure) : [];
}

/** Whether a name may be declared here, or be a parameter or a part of a destructuring pattern. */
function mayBind(token: Token): boolean {
  const { previous, next, parent } = token;
  if (is(previous, "let const var function class") || is(next, "=> of")) return true;
  if (is(token, "[ {") && is(next, "=")) return true;
  if (is(token, "(")) return is(next, "{") && !is(previous, "if while for switch");
  if (previous && !is(previous, ", : ...")) return false;
  for (let one = previous; one && !is(one, ";"); one = one.previous) {
    if (is(one, "let const var")) return true;
  }
  return parent !== undefined && mayBind(parent);
}

function isAssigned({ text, previous, next }: Token): boolean {
  return (
    /^[\p{ID_Start}$_]/u.test(text) && (is(next, "= += -= *= /= ++ --") || is(previous, "++ --"))
  );
}

/** Whether code passes a value on, or reads a property. Steps that share a cache test it first. */
function isUnchecked({ parent, previous, next }: Token): boolean {
  const isItem = (!previous || is(previous, ", :")) && (!next || is(next, ","));
  return is(next, ".") || (isItem && !is(parent?.previous, "if while"));
}

/** Returns the read that sees an assignment, if that is a closure's first use of a workflow's variable. */
function readAfter(target: Token, closure: Token[], call: Token, all: Token[]): Token | undefined {
  const uses = all.filter((one) => {
    const isKey = is(one.next, ":") && !is(one.previous, "?");
    return one.text === target.text && !is(one.previous, ".") && !isKey;
  });
  if (uses.find((one) => closure.includes(one)) !== target) return undefined;
  const [declaration, ...others] = uses.filter(mayBind);
  if (!declaration || others.length > 0 || closure.includes(declaration)) return undefined;
  // In `x = await ctx.step(...)`, a replay assigns the recorded result.
  for (
    let one: Token | undefined = call;
    one && !is(one, "; {");
    one = one.previous ?? one.parent
  ) {
    if (one !== declaration && uses.includes(one)) return undefined;
  }
  const read = uses.slice(uses.indexOf(target)).find((one) => !isWithin(one, call));
  const isInScope = [target, read].every((one) => isWithin(one, declaration.parent));
  return isInScope && !is(read?.next, "=") ? read : undefined;
}

/** Returns the names of such variables in the source of a workflow's function. */
export function lostAssignments(source: string): string[] {
  const tokens = tokensOf(source);
  const all = flat(tokens);
  const parameters = tokens.find((token) => is(token, "(") || is(token.next, "=>"));
  const ctx = (parameters?.inner[0] ?? parameters)?.text ?? "";
  const steps = all.map((call) => ({ call, closure: closureIn(call, ctx) }));
  const inSteps = new Set(steps.flatMap((step) => step.closure));
  const names = steps.flatMap(({ call, closure }) => {
    if (closure.some((token) => is(token, "class"))) return [];
    return closure.filter(isAssigned).filter((target) => {
      const read = readAfter(target, closure, call, all);
      return read && (!inSteps.has(read) || isUnchecked(read));
    });
  });
  return [...new Set(names.map((token) => token.text))];
}
