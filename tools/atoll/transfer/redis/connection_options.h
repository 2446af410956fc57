#pragma once
// The options with which `atoll import` and `atoll export` connect to a Redis server.

#include <CLI/CLI.hpp>
#include <vector>

#include "tools/atoll/transfer/redis/server_options.h"

namespace atolldb::tools {

inline std::vector<CLI::Option*> add_connection_options(CLI::App& app, migration::ServerOptions& options) {
  CLI::Option* const primary =
      app.add_option("--sentinel-primary", options.sentinel_primary,
                     "Use this primary, if the URL is a Sentinel that monitors several")
          ->type_name("NAME");
  const auto add_file = [&app](const char* name, std::string& path, const char* about) {
    return app.add_option(name, path, about)->type_name("FILE");
  };
  CLI::Option* const password =
      add_file("--password-from", options.password_file,
               "Read the server's password from this file, or - for standard input");
  CLI::Option* const authorities =
      add_file("--cacert", options.tls.authorities,
               "Trust these certificate authorities (default: those of the system)");
  CLI::Option* const certificate =
      add_file("--cert", options.tls.certificate, "Show this client certificate");
  CLI::Option* const key =
      add_file("--cert-key", options.tls.key, "The private key of --cert")->needs(certificate);
  CLI::Option* const name = app.add_option("--tls-name", options.tls.name,
                                           "Expect this name in the server's certificate (default: the host)")
                                ->type_name("NAME");
  return {primary, password, authorities, certificate, key, name};
}

}  // namespace atolldb::tools
