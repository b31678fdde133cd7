/** Preloaded into a library's own tests. Redirects connections from the default Redis port to `PORT`. */
"use strict";

const { Socket } = require("node:net");

const connect = Socket.prototype.connect;

Socket.prototype.connect = function (...args) {
  const [options] = args.flat();
  if (options.port === 6379) options.port = Number(process.env.PORT);
  return connect.apply(this, args);
};
