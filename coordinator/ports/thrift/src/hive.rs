//! The field ids and enum values that Libra uses, with their names in Hive's `TCLIService.thrift`.

/// Declares each `Type { NAME = 1 }` as the constant `Type::NAME`, of the given integer type.
macro_rules! constants {
    ($integer:ty: $($(#[$doc:meta])* $type:ident { $($name:ident = $value:literal),+ })+) => {$(
        $(#[$doc])*
        pub(crate) enum $type {}

        impl $type {
            $(pub(crate) const $name: $integer = $value;)+
        }
    )+};
}

// Field ids. A name without `T` stands for several structs that have these fields in common.
constants! { i16:
    /// The body of a message: a call has the request, and an answer has the response.
    Body { SUCCESS = 0, REQ = 1 }
    /// The `sessionHandle` or `operationHandle` of each request but `TOpenSessionReq`.
    Request { HANDLE = 1 }
    /// Each response but `TGetQueryIdResp` has a status. It has a handle if the call starts an operation.
    Response { STATUS = 1, OPERATION_HANDLE = 2 }
    TStatus { STATUS_CODE = 1, SQL_STATE = 3, ERROR_CODE = 4, ERROR_MESSAGE = 5 }
    /// Defined by Thrift itself.
    TApplicationException { MESSAGE = 1, TYPE = 2 }

    /// `TSessionHandle.sessionId` and `TOperationHandle.operationId`.
    Handle { ID = 1 }
    TOperationHandle { OPERATION_TYPE = 2, HAS_RESULT_SET = 3 }
    THandleIdentifier { GUID = 1, SECRET = 2 }

    TOpenSessionReq { CLIENT_PROTOCOL = 1, USERNAME = 2, PASSWORD = 3, CONFIGURATION = 4 }
    TOpenSessionResp { SERVER_PROTOCOL_VERSION = 2, SESSION_HANDLE = 3, CONFIGURATION = 4 }
    TGetInfoReq { INFO_TYPE = 2 }
    TGetInfoResp { INFO_VALUE = 2 }
    TGetInfoValue { STRING_VALUE = 1, LEN_VALUE = 6 }

    TExecuteStatementReq { STATEMENT = 2, CONF_OVERLAY = 3, RUN_ASYNC = 4, QUERY_TIMEOUT = 5 }
    /// The requests of metadata calls. `OBJECT_NAME` is `tableName` or `functionName`.
    MetadataRequest { CATALOG_NAME = 2, SCHEMA_NAME = 3, OBJECT_NAME = 4 }
    TGetTablesReq { TABLE_TYPES = 5 }
    TGetColumnsReq { COLUMN_NAME = 5 }
    TGetQueryIdResp { QUERY_ID = 1 }
    TGetOperationStatusResp {
        OPERATION_STATE = 2, SQL_STATE = 3, ERROR_CODE = 4, ERROR_MESSAGE = 5,
        OPERATION_STARTED = 7, OPERATION_COMPLETED = 8, HAS_RESULT_SET = 9
    }

    TGetResultSetMetadataResp { SCHEMA = 2 }
    TTableSchema { COLUMNS = 1 }
    TColumnDesc { COLUMN_NAME = 1, TYPE_DESC = 2, POSITION = 3 }
    TTypeDesc { TYPES = 1 }
    TTypeEntry { PRIMITIVE_ENTRY = 1 }
    TPrimitiveTypeEntry { TYPE = 1, TYPE_QUALIFIERS = 2 }
    TTypeQualifiers { QUALIFIERS = 1 }
    TTypeQualifierValue { I32_VALUE = 1 }

    TFetchResultsReq { ORIENTATION = 2, MAX_ROWS = 3, FETCH_TYPE = 4 }
    TFetchResultsResp { HAS_MORE_ROWS = 2, RESULTS = 3 }
    TRowSet { START_ROW_OFFSET = 1, ROWS = 2, COLUMNS = 3 }
    TColumn {
        BOOL_VAL = 1, BYTE_VAL = 2, I16_VAL = 3, I32_VAL = 4, I64_VAL = 5,
        DOUBLE_VAL = 6, STRING_VAL = 7, BINARY_VAL = 8
    }
    /// `TBoolColumn`, `TStringColumn` and the other members of `TColumn`.
    TypedColumn { VALUES = 1, NULLS = 2 }
}

// Enum values that Libra writes. Affixes that repeat the enum's name, such as `_STATE`, are left out.
constants! { i32:
    /// Values of `TApplicationException.type`.
    ExceptionType { UNKNOWN_METHOD = 1 }
    TProtocolVersion { V6 = 5, V10 = 9 }
    TStatusCode { SUCCESS = 0, ERROR = 3 }
    TOperationState { RUNNING = 1, FINISHED = 2, CANCELED = 3, ERROR = 5, TIMEDOUT = 8 }
    TOperationType {
        EXECUTE_STATEMENT = 0, GET_TYPE_INFO = 1, GET_CATALOGS = 2, GET_SCHEMAS = 3, GET_TABLES = 4,
        GET_TABLE_TYPES = 5, GET_COLUMNS = 6, GET_FUNCTIONS = 7, UNKNOWN = 8
    }
    TTypeId {
        BOOLEAN = 0, TINYINT = 1, SMALLINT = 2, INT = 3, BIGINT = 4, FLOAT = 5, DOUBLE = 6,
        STRING = 7, TIMESTAMP = 8, BINARY = 9, ARRAY = 10, MAP = 11, STRUCT = 12, DECIMAL = 15,
        NULL = 16, DATE = 17, VARCHAR = 18, CHAR = 19, INTERVAL_YEAR_MONTH = 20, INTERVAL_DAY_TIME = 21
    }
}

// Enum values that Libra reads. The codec returns all numbers as `i64`.
constants! { i64:
    TFetchOrientation { NEXT = 0, PRIOR = 1, FIRST = 4 }
    /// Values of `TFetchResultsReq.fetchType`.
    FetchType { LOG = 1 }
    TGetInfoType {
        SERVER_NAME = 13, DBMS_NAME = 17, DBMS_VER = 18, MAX_COLUMN_NAME_LEN = 30,
        MAX_SCHEMA_NAME_LEN = 32, MAX_TABLE_NAME_LEN = 35, ODBC_KEYWORDS = 10006
    }
}
