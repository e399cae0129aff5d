// Loads the extension into the copies of SQLite that better-sqlite3 and node:sqlite contain. It is installed beside the
// library, and `holdfast exec` names it in NODE_OPTIONS. It therefore runs in every process and worker thread of
// Node.js, including those that use no SQLite, and must keep to the syntax of Node.js 8.
'use strict';

const library = require('path').join(__dirname, 'libholdfast-sqlite.so');

// The extension stays registered after its connection is closed.
function loadInto(connection, sql) {
  try {
    if (sql) connection.exec(sql);
    connection.loadExtension(library);
  } finally {
    connection.close();
  }
}

// Returns the error, if there is one.
function attempt(action) {
  try {
    action();
  } catch (error) {
    return error;
  }
}

// This driver's SQLite lacks the progress handler with which the library commits before the first row of RETURNING.
// The library allows such a statement outside a transaction only if all its rows are fetched at once.
function fetchAllRowsOfWrites(methods) {
  const { all, get, iterate } = methods;

  methods.get = function (...values) {
    return this.readonly ? get.apply(this, values) : all.apply(this, values)[0];
  };
  methods.iterate = function (...values) {
    return this.readonly ? iterate.apply(this, values) : (function* (rows) { yield* rows; })(all.apply(this, values));
  };
  return "ATTACH ':memory:' AS holdfast_fetches_all_rows";
}

// The addon cannot report an error until the package has initialized it, so this waits for the first connection.
function prepareBetterSqlite(addon) {
  const Database = addon.Database;

  addon.Database = new Proxy(Database, {
    construct(_, given) {
      // Two names, in memory, read-only, must exist, timeout. The number of optional arguments depends on the version.
      const inMemory = [':memory:', ':memory:', true, false, false, 0, ...given.slice(6).fill(null)];
      const error = attempt(() => loadInto(new Database(...inMemory), fetchAllRowsOfWrites(addon.Statement.prototype)));

      if (error && process.env.HOLDFAST_QUIET !== '1') {
        console.error(`holdfast: better-sqlite3 cannot load the extension: ${error.message}`);
      }
      addon.Database = Database;
      return new Database(...given);
    },
  });
}

// Every copy of better-sqlite3 passes here, whether it is required, imported or bundled, and under any name.
function watchAddons() {
  const dlopen = process.dlopen;

  process.dlopen = function (loaded, ...rest) {
    const result = dlopen.call(this, loaded, ...rest);
    const addon = Object(Reflect.get(loaded, 'exports'));

    if (['Database', 'Statement', 'StatementIterator'].every((name) => name in addon)) prepareBetterSqlite(addon);
    return result;
  };
}

// An import of a built-in module cannot be observed without replacing the loader, so this does not wait for one.
function prepareNodeSqlite() {
  const getBuiltinModule = Reflect.get(process, 'getBuiltinModule');
  const emitWarning = process.emitWarning;

  process.emitWarning = () => {}; // some versions warn that the module is experimental
  // It fails where the module is absent or may not load extensions. Most such programs do not use it.
  attempt(() => loadInto(new (getBuiltinModule('node:sqlite').DatabaseSync)(':memory:', { allowExtension: true })));
  process.emitWarning = emitWarning;
}

// Separates the modules that NODE_OPTIONS preloads from its other words, which keep their quotes.
function parseOptions(text) {
  const words = (text || '').match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/g) || [];
  const unquote = (word) => word.replace(/"((?:\\.|[^"\\])*)"/g, (_, quoted) => quoted.replace(/\\(.)/g, '$1'));
  const modules = [], others = [];

  while (words.length > 0) {
    const word = words.shift(), preload = /^(?:-r|--require)$|^--require=(.*)/.exec(unquote(word));

    if (preload) modules.push(preload[1] || unquote(words.shift() || ''));
    else others.push(word);
  }
  return { modules: modules.filter((name) => name !== __filename), others,
    isOnlyOwn: others.length === 0 && modules.join() === __filename };
}

const ownOption = `--require ${/[ "]/.test(__filename) ? `"${__filename.replace(/["\\]/g, '\\$&')}"` : __filename}`;
const options = parseOptions(process.env.NODE_OPTIONS);
const inherited = JSON.parse(process.env.HOLDFAST_NODE_PRELOADS || '[]');

// The last file that sets the variable wins.
function optionsOfEnvFiles() {
  let found = '';

  process.execArgv.forEach((word, i) => attempt(() => {
    const option = /^--env-file(?:-if-exists)?(?:=(.*))?$/.exec(word);
    const path = option && (option[1] || process.execArgv[i + 1]);
    // Reading a pipe again could block.
    const text = path && require('fs').statSync(path).isFile() ? require('fs').readFileSync(path, 'utf8') : '';
    const value = text ? require('util').parseEnv(text).NODE_OPTIONS : undefined;

    if (value !== undefined) found = value.trim();
  }));
  return found;
}

// Node.js ignores the NODE_OPTIONS of --env-file if the variable is set, even if it names only this script. Most options
// take effect only at the start, so the process starts again with both.
function restoreOptionsOfEnvFiles() {
  const wanted = options.isOnlyOwn && inherited.length === 0 ? optionsOfEnvFiles() : '';
  const execve = Reflect.get(process, 'execve');

  if (!wanted || !require('worker_threads').isMainThread) return;
  // execve closes all descriptors but the first three.
  if (execve && !process.send && !process.env.LISTEN_FDS) {
    const NODE_OPTIONS = /--(experimental-)?permission/.test(wanted) ? wanted : `${ownOption} ${wanted}`;

    execve(process.execPath, [process.argv0, ...process.execArgv, '--', ...process.argv.slice(1)],
      Object.assign({}, process.env, { NODE_OPTIONS }));
  }
  console.error('holdfast: Node.js ignores the NODE_OPTIONS of --env-file in this process; set it in the environment');
}

// Next.js rewrites NODE_OPTIONS for its workers, and joins the paths of several --require into one. Its processes
// therefore pass on only this script, which loads the others. Other programs may need to find theirs in the variable.
function hidePreloadsFromNext() {
  const isNext = () => /\/next$/.test(process.argv[1]) || !attempt(() => require.resolve('next', { paths: ['.'] }));

  if (options.modules.length > 0 && isNext()) {
    process.env.HOLDFAST_NODE_PRELOADS = JSON.stringify([...new Set([...inherited, ...options.modules])]);
    process.env.NODE_OPTIONS = [ownOption, ...options.others].join(' ');
  }
}

restoreOptionsOfEnvFiles();
watchAddons();
prepareNodeSqlite();
hidePreloadsFromNext();
if (inherited.length > 0) Reflect.get(require('module'), '_preloadModules')(inherited);
