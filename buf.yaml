version: v2
modules:
  - path: proto
lint:
  use: [STANDARD]
  except:
    # The service name (Sema) and the unprefixed status names are part of the released API.
    - SERVICE_SUFFIX
    - ENUM_VALUE_PREFIX
breaking:
  use: [WIRE_JSON]
